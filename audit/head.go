package audit

import (
	"bytes"
	"encoding/hex"
	"time"
)

// A Receipt identifies the intent records of one batch, and holds what the signing request
// must carry so that Vault's audit log vouches for them.
type Receipt struct {
	Batch uint64 // see [Record.Batch]
	// Head is the request's X-Correlation-Id header, which Vault logs unhashed. It is the
	// result of [FormatHead] for the last intent record.
	Head       string
	References []string // the "reference" parameter of each signature
	// SyncTime is how long the batch waited for its records to reach the disk. It is zero if
	// the journal does not sync before signing.
	SyncTime time.Duration
}

const headPrefix = "signet-head-"

// FormatHead returns the head that names the record with the given hash. It uses lowercase
// hexadecimal, because some log shippers lowercase header values.
func FormatHead(h Hash) string { return headPrefix + hex.EncodeToString(h[:]) }

// FindHead returns the hash in the first head in text, or zero if there is none. It ignores the
// surrounding text, because a proxy may add its own ID to the header.
func FindHead(text []byte) Hash {
	var h Hash
	size := hex.EncodedLen(len(h))
	_, digits, _ := bytes.Cut(text, []byte(headPrefix))
	if len(digits) < size {
		return Hash{}
	}
	if _, err := hex.Decode(h[:], digits[:size]); err != nil {
		return Hash{}
	}
	return h
}
