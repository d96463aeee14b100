package records

import (
	"crypto/sha256"
	"encoding/base64"
	"time"

	"signet/admin/auditor/logscan"
	"signet/audit"
)

// Record is an issuance record as it was read, with the members that most callers need. The byte slices are valid until
// the reader goes to the next record.
type Record struct {
	logscan.Place `json:"-"`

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
	// Outcomes are those of the declarations of an [audit.EventBatch]; nil if all have Outcome.
	Outcomes []audit.Outcome `json:"outcomes"`
	// Torn is the length of the half record that an earlier process had left at the end of the file. The first record of
	// a process has it.
	Torn int `json:"torn"`
	// Fingerprint is that of all clients that apply after an [audit.EventClients].
	Fingerprint uint32       `json:"fingerprint"`
	Prev        logscan.Text `json:"prev"` // empty for the first record of a chain

	Text []byte     `json:"-"` // without what a log shipper put around it
	Hash audit.Hash `json:"-"` // of Text
	// Chain is the number of the record's chain, from 1, by which the Reader counts. A process that appends to an
	// existing file continues the file's chain. Within a chain, Batch is unique.
	Chain int `json:"-"`

	prev audit.Hash // Prev, decoded
	own  audit.Hash // see [hashes]; zero = not known yet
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

// readAsWritten is read for a record whose members have the types that Signet writes.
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
	// Strict, so that only one text stands for each hash.
	n, err := base64.RawURLEncoding.Strict().Decode(r.prev[:], r.Prev)
	return err == nil && n == len(r.prev)
}

// Full decodes all members of the record.
func (r *Record) Full() (audit.Record, error) { return decode(r.Text) }

// ownHash returns the hash of the text that this Signet writes for a record, or else that of the text as it stands.
func ownHash(text []byte) audit.Hash {
	full, err := decode(text)
	if err != nil {
		return sha256.Sum256(text)
	}
	return sha256.Sum256(full.Append(nil))
}
