package records

import (
	"crypto/sha256"
	"encoding/base64"
	"time"
	"unicode/utf8"

	"signet/audit"
	"signet/auditor/logscan"
)

// A Record holds the commonly used JSON members of an issuance record. Its byte slices are
// valid only until the [Reader] advances to the next record.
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
	Profile    logscan.Text  `json:"profile"`
	Owner      logscan.Text  `json:"owner"`
	Kind       logscan.Text  `json:"kind"`
	Reason     logscan.Text  `json:"reason"`
	Ring       logscan.Text  `json:"ring"`
	KID        logscan.Text  `json:"kid"`
	KeyVersion int           `json:"key_version"`
	Input      logscan.Text  `json:"input"`
	RequestID  logscan.Text  `json:"request_id"`
	Outcome    audit.Outcome `json:"outcome"`
	// Outcomes is set in an [audit.EventBatch] record and has one entry for each intent
	// record in the batch. It is nil if they all had the same result, in which case Outcome
	// holds that result.
	Outcomes []audit.Outcome `json:"outcomes"`
	// Torn is set in a start record if the process found a partially written record at the
	// end of its file. Torn is the length of that partial record in bytes.
	Torn int `json:"torn"`
	// Fingerprint is set in an [audit.EventClients] record. It identifies the client
	// configuration that is in effect from then on.
	Fingerprint uint32       `json:"fingerprint"`
	Prev        logscan.Text `json:"prev"` // hash of the previous record; empty at the start of a chain

	Text []byte     `json:"-"` // the record's JSON, without any wrapper added by a log shipper
	Hash audit.Hash `json:"-"` // hash of Text
	// Chain identifies the hash chain that the record belongs to. The Reader numbers chains
	// starting at 1. A process that appends to an existing file continues that file's
	// chain. Batch numbers are unique only within a chain.
	Chain int  `json:"-"`
	Link  Link `json:"-"`

	prev      audit.Hash // decoded form of Prev
	canonical audit.Hash // result of CanonicalHash; zero until computed
}

// read parses text into r. It reports whether text is valid JSON and whether it is an
// issuance record.
func (r *Record) read(text []byte) (isJSON, isRecord bool) {
	isJSON, isRecord = r.readAsWritten(text)
	if !isJSON || isRecord || !mayBeRecord(text) {
		return isJSON, isRecord
	}
	// A log shipper may have changed the JSON types of some members, so normalize the
	// record and try again.
	full, err := decode(text)
	if err == nil {
		_, isRecord = r.readAsWritten(full.Append(nil))
	}
	return isJSON, isRecord
}

// readAsWritten is like read, but it requires each member to have the JSON type that Signet
// writes.
func (r *Record) readAsWritten(text []byte) (isJSON, isRecord bool) {
	*r = Record{Text: text}
	// Callers must see the values that [CanonicalHash] covers. It replaces invalid UTF-8, and
	// includes the members after one of the wrong type, at which decoding stops.
	wellFormed := logscan.DecodeStrict(text, r) && utf8.Valid(text)
	isJSON = wellFormed || logscan.Decode(text, r)
	hasRequiredMembers := r.V == audit.Version && r.Seq != 0 && !r.Time.IsZero() && r.Event != "" && len(r.Replica) > 0
	isRecord = wellFormed && hasRequiredMembers && r.decodePrev()
	if isRecord {
		r.Hash = sha256.Sum256(text)
		r.Time = canonicalTime(r.Time)
	}
	return isJSON, isRecord
}

// canonicalTime drops the zone and the nanoseconds, which [CanonicalHash] does not cover, unless
// RFC 3339 could not express the result.
func canonicalTime(t time.Time) time.Time {
	if year := t.UTC().Year(); year < 0 || year > 9999 {
		return t
	}
	return t.UTC().Truncate(time.Microsecond)
}

func (r *Record) decodePrev() (ok bool) {
	if len(r.Prev) == 0 {
		return true
	}
	if len(r.Prev) != base64.RawURLEncoding.EncodedLen(len(r.prev)) {
		return false
	}
	// Strict mode ensures that each hash has exactly one valid encoding.
	n, err := base64.RawURLEncoding.Strict().Decode(r.prev[:], r.Prev)
	return err == nil && n == len(r.prev)
}

// Follows reports whether the record names the given hash as that of its predecessor.
func (r *Record) Follows(hash audit.Hash) bool { return r.prev == hash }

// Full decodes all members of the record.
func (r *Record) Full() (audit.Record, error) { return decode(r.Text) }

// CanonicalHash hashes the record as this version of Signet would encode it. If the record
// is invalid, CanonicalHash hashes the text as is.
func CanonicalHash(text []byte) audit.Hash {
	full, err := decode(text)
	if err != nil {
		return sha256.Sum256(text)
	}
	return sha256.Sum256(full.Append(nil))
}
