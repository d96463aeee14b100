// Package recordstest builds issuance records for tests.
package recordstest

import (
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"signet/audit"
)

// A Chain is one replica's hash chain of records. To start one, set only Replica.
type Chain struct {
	Replica string
	Seq     uint64 // sequence number of the last record
	Lines   []string

	lastHash string
}

// Add fills in the common fields of r, as a journal would. It then appends the record to
// the chain and returns it.
func (c *Chain) Add(at time.Time, r audit.Record) audit.Record {
	c.Seq++
	r.V, r.Seq, r.Time, r.Replica, r.Prev = audit.Version, c.Seq, at, c.Replica, c.lastHash
	line := r.Append(nil)
	c.Lines = append(c.Lines, string(line))
	c.lastHash = audit.Hash(sha256.Sum256(line)).String()
	return r
}

// HeadFor returns the head that a replica sends with the given signing input, or "" unless the
// last record is that input's intent record.
func (c *Chain) HeadFor(input string) string {
	if len(c.Lines) == 0 {
		return ""
	}
	last := c.Lines[len(c.Lines)-1]
	if !strings.Contains(last, `"input":"`+input+`"`) {
		return ""
	}
	return audit.FormatHead(sha256.Sum256([]byte(last)))
}

// Restart starts a new chain, as a replica does when it has no existing record file.
func (c *Chain) Restart() { c.Seq, c.lastHash = 0, "" }

// Text returns all lines, each terminated by a newline.
func (c *Chain) Text() string { return strings.Join(append(slices.Clone(c.Lines), ""), "\n") }
