// Package recordstest writes issuance records for tests.
package recordstest

import (
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"signet/audit"
)

// Chain has the records of one replica. Each record has the hash of the record before it. To begin a
// chain, set only Replica.
type Chain struct {
	Replica string
	Seq     uint64 // the number of the last record
	Lines   []string

	lastHash string // of the last record
}

// Add adds a record to the chain. Like a journal, it sets the record's number, the hash of the
// record before it, and the other members that every record has. It returns the record with these
// members.
func (c *Chain) Add(at time.Time, r audit.Record) audit.Record {
	c.Seq++
	r.V, r.Seq, r.Time, r.Replica, r.Prev = audit.Version, c.Seq, at, c.Replica, c.lastHash
	line := r.Append(nil)
	c.Lines = append(c.Lines, string(line))
	c.lastHash = audit.Hash(sha256.Sum256(line)).String()
	return r
}

// Restart makes the next record the first one of another chain. A replica begins another chain if it
// starts without a file of earlier records.
func (c *Chain) Restart() { c.Seq, c.lastHash = 0, "" }

// Text returns all lines, each with its newline.
func (c *Chain) Text() string { return strings.Join(append(slices.Clone(c.Lines), ""), "\n") }
