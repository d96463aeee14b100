package auditing_test

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"signet/testutil"
)

// record holds the fields of an issuance record that the tests use.
type record struct {
	Event, Time, JTI, KID, Ring, Input string

	Seq, Batch uint64
	KeyVersion int    `json:"key_version"`
	RequestID  string `json:"request_id"`

	line string // the raw line, including its newline
}

// readRecords reads a file of issuance records, skipping incomplete lines.
func readRecords(t *testing.T, path string) (all []record) {
	t.Helper()
	for line := range bytes.Lines(testutil.ReadFile(t, path)) {
		var r record
		if err := json.Unmarshal(line, &r); err != nil {
			continue // the line is still being written, or the replica was killed mid-write
		}
		r.line = string(line)
		all = append(all, r)
	}
	return all
}

// readTokenRecords returns the token intent records in a file.
func readTokenRecords(t *testing.T, path string) []record {
	t.Helper()
	return slices.DeleteFunc(readRecords(t, path), func(r record) bool { return r.Event != "token" })
}
