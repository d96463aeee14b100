package records

import (
	"crypto/sha256"
	"encoding/base64"
	"time"

	"signet/admin/auditor/logscan"
	"signet/audit"
)

// A Record holds the commonly used members of an issuance record. Its byte slices are valid
// until the Reader advances.
type Record struct {
	logscan.Location `json:"-"`

	V          int           `json:"v"`
	Seq        uint64        `json:"seq"`
	Time       time.Time     `json:"time"`
	Replica    logscan.Text  `json:"replica"`
	Event      audit.Event   `json:"event"`
	Batch      uint64        `json:"batch"`
	JTI        logscan.Text  `json:"jti"`
	SID        logscan.Text  `json:"sid"`
	Grant      logscan.Text  `json:"grant"`
	ClientID   logscan.Text  `json:"client_id"`
	Subject    logscan.Text  `json:"sub"`
	FromIssuer logscan.Text  `json:"from_issuer"`
	Owner      logscan.Text  `json:"owner"`
	Kind       logscan.Text  `json:"kind"`
	Reason     logscan.Text  `json:"reason"`
	Ring       logscan.Text  `json:"ring"`
	KID        logscan.Text  `json:"kid"`
	KeyVersion int           `json:"key_version"`
	Input      logscan.Text  `json:"input"`
	RequestID  logscan.Text  `json:"request_id"`
	Outcome    audit.Outcome `json:"outcome"`
	// Outcomes has one entry per intent record of an [audit.EventBatch], or is nil if all share Outcome.
	Outcomes []audit.Outcome `json:"outcomes"`
	// Torn, in a start record, is the length of the partial record that ended the file.
	Torn int `json:"torn"`
	// Fingerprint identifies the client configuration in effect after an [audit.EventClients].
	Fingerprint uint32       `json:"fingerprint"`
	Prev        logscan.Text `json:"prev"` // empty for the first record of a chain

	Text []byte     `json:"-"` // without shipper framing
	Hash audit.Hash `json:"-"` // of Text
	// Chain is the 1-based number that the Reader assigned to the record's chain. A process
	// that appends to an existing file continues its chain. Batch is unique within a chain.
	Chain int `json:"-"`

	prev      audit.Hash // Prev, decoded
	canonical audit.Hash // see [hashes]; zero until computed
}

func (r *Record) read(text []byte) (isJSON, isRecord bool) {
	isJSON, isRecord = r.readAsWritten(text)
	if !isJSON || isRecord || !mayBeRecord(text) {
		return isJSON, isRecord
	}
	// A shipper may have changed the types of some members.
	full, err := decode(text)
	if err == nil {
		_, isRecord = r.readAsWritten(full.Append(nil))
	}
	return isJSON, isRecord
}

// readAsWritten is like read but requires the member types that Signet writes.
func (r *Record) readAsWritten(text []byte) (isJSON, isRecord bool) {
	*r = Record{Text: text}
	isJSON = logscan.Decode(text, r)
	hasMembers := r.V == audit.Version && r.Seq != 0 && !r.Time.IsZero() && r.Event != "" && len(r.Replica) > 0
	isRecord = isJSON && hasMembers && r.decodePrev()
	if isRecord {
		r.Hash = sha256.Sum256(text)
	}
	return isJSON, isRecord
}

func (r *Record) decodePrev() (ok bool) {
	if len(r.Prev) == 0 {
		return true
	}
	if len(r.Prev) != base64.RawURLEncoding.EncodedLen(len(r.prev)) {
		return false
	}
	// Strict decoding gives each hash exactly one encoding.
	n, err := base64.RawURLEncoding.Strict().Decode(r.prev[:], r.Prev)
	return err == nil && n == len(r.prev)
}

// Full decodes all members of the record.
func (r *Record) Full() (audit.Record, error) { return decode(r.Text) }

// canonicalHash hashes the record as this version of Signet would encode it. If the record is
// invalid, it hashes the text unchanged.
func canonicalHash(text []byte) audit.Hash {
	full, err := decode(text)
	if err != nil {
		return sha256.Sum256(text)
	}
	return sha256.Sum256(full.Append(nil))
}
