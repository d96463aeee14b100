// Package schematest checks issuance records against their schema in docs/, for the tests of
// all packages that write records.
package schematest

import (
	"bytes"
	"sync"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"signet/audit"
	"signet/docs"
)

// schema returns docs/audit-record.v1.schema.json, compiled.
var schema = sync.OnceValues(func() (*jsonschema.Schema, error) {
	text, err := jsonschema.UnmarshalJSON(bytes.NewReader(docs.AuditRecord))
	if err != nil {
		return nil, err
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource("audit-record.v1.schema.json", text); err != nil {
		return nil, err
	}
	return c.Compile("audit-record.v1.schema.json")
})

// Check fails the test for every line that does not fit the schema.
func Check(t testing.TB, lines []byte) {
	t.Helper()
	s, err := schema()
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(lines) {
		record, err := jsonschema.UnmarshalJSON(bytes.NewReader(line))
		if err != nil {
			t.Errorf("no JSON: %s%v", line, err)
			continue
		}
		if err := s.Validate(record); err != nil {
			t.Errorf("it does not fit the schema: %s%v", line, err)
		}
	}
}

// Recorder takes the place of a journal in tests. It keeps the noted records in memory.
type Recorder struct {
	mu  sync.Mutex
	all []audit.Record
}

// Emit keeps a record.
func (n *Recorder) Emit(r audit.Record) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all = append(n.all, r)
}

// Take returns the records that were noted since the last Take. It fails the test if one of them
// does not fit the schema. For that check, it adds the members that a journal would add.
func (n *Recorder) Take(t testing.TB) []audit.Record {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range n.all {
		r := n.all[i]
		r.V, r.Seq, r.Time, r.Replica = audit.Version, uint64(i)+1, time.Unix(0, 0), "test"
		Check(t, append(r.Append(nil), '\n'))
	}
	taken := n.all
	n.all = nil
	return taken
}
