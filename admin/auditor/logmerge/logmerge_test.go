package logmerge_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/vaultlog"
	"signet/audit"
	"signet/audit/recordstest"
	"signet/testutil/filetest"
)

type hookedReader struct {
	io.Reader
	onFirstRead func() // cleared once called
}

func (h *hookedReader) Read(b []byte) (int, error) {
	if h.onFirstRead != nil {
		h.onFirstRead()
		h.onFirstRead = nil
	}
	return h.Reader.Read(b)
}

// A record written while Open opens the audit log must be read, because its signature may
// be in that log.
func TestRecordsWrittenDuringOpenAreRead(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	chain := recordstest.Chain{Replica: "r1"}
	chain.Add(now, audit.Record{Event: audit.EventStart})
	path := filetest.New(t, "r1.jsonl", chain.Text())
	// Open reads from standard input immediately.
	log := &hookedReader{Reader: strings.NewReader(""), onFirstRead: func() {
		chain.Add(now.Add(time.Second), audit.Record{Event: audit.EventStop})
		filetest.Write(t, path, chain.Text())
	}}
	logs, err := logmerge.Open(logscan.Source{Paths: []string{path}}, logscan.Source{Paths: []string{logscan.Stdin}, Stdin: log}, vaultlog.Filter{Mount: "transit"})
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	reader := logs.Read(t.Context(), nil)
	defer reader.Close()
	found := 0
	for reader.More() {
		found++
	}
	if reader.Err() != nil {
		t.Error(reader.Err())
	}
	if found != 2 {
		t.Errorf("got %d records, want 2", found)
	}
}
