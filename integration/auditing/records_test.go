package auditing_test

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"signet/testutil/filetest"
)

// record has the members of an issuance record that the tests need.
type record struct {
	Event, Time, JTI, KID, Ring, Input string

	Seq, Batch uint64
	KeyVersion int    `json:"key_version"`
	RequestID  string `json:"request_id"`

	line string // the whole line, with its newline
}

// readRecords reads a file of issuance records. It skips half records.
func readRecords(t *testing.T, path string) (all []record) {
	t.Helper()
	for line := range bytes.Lines(filetest.Read(t, path)) {
		var r record
		if err := json.Unmarshal(line, &r); err != nil {
			continue // half a record: a replica is writing it, or was killed while it wrote it
		}
		r.line = string(line)
		all = append(all, r)
	}
	return all
}

// readTokens returns records, not tokens: those records of a file that declare the signature of a token.
func readTokens(t *testing.T, path string) []record {
	t.Helper()
	return slices.DeleteFunc(readRecords(t, path), func(r record) bool { return r.Event != "token" })
}
