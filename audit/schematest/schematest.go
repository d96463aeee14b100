// Package schematest lets tests validate issuance records against the published schema.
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

// schema returns the compiled form of docs/audit-record.v1.schema.json.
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

// Check reports a test error for each line that violates the schema.
func Check(t testing.TB, lines []byte) {
	t.Helper()
	s, err := schema()
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(lines) {
		record, err := jsonschema.UnmarshalJSON(bytes.NewReader(line))
		if err != nil {
			t.Errorf("invalid JSON: %s%v", line, err)
			continue
		}
		if err := s.Validate(record); err != nil {
			t.Errorf("record violates the schema: %s%v", line, err)
		}
	}
}

// A Recorder is a fake journal that keeps records in memory.
type Recorder struct {
	mu      sync.Mutex
	records []audit.Record
}

// Emit stores r.
func (rec *Recorder) Emit(r audit.Record) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.records = append(rec.records, r)
}

// Take returns the records emitted since the last call. It also validates a copy of each
// record against the schema, after filling in the fields that a journal would add.
func (rec *Recorder) Take(t testing.TB) []audit.Record {
	t.Helper()
	rec.mu.Lock()
	defer rec.mu.Unlock()
	for i := range rec.records {
		r := rec.records[i]
		r.V, r.Seq, r.Time, r.Replica = audit.Version, uint64(i)+1, time.Unix(0, 0), "test"
		Check(t, append(r.Append(nil), '\n'))
	}
	taken := rec.records
	rec.records = nil
	return taken
}
