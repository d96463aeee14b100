package logmerge_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
	"signet/testutil"
)

type hookedReader struct {
	io.Reader
	onFirstRead func() // set to nil after it is called
}

func (h *hookedReader) Read(b []byte) (int, error) {
	if h.onFirstRead != nil {
		h.onFirstRead()
		h.onFirstRead = nil
	}
	return h.Reader.Read(b)
}

// An issuance record that is written while Open is opening the audit log must be read,
// because the audit log may contain the corresponding signature.
func TestRecordsWrittenDuringOpenAreRead(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	chain := recordstest.Chain{Replica: "r1"}
	chain.Add(now, audit.Record{Event: audit.EventStart})
	path := testutil.TempFile(t, "r1.jsonl", chain.Text())

	// The audit log comes from standard input, which Open reads immediately, so the hook
	// runs during Open.
	log := &hookedReader{Reader: strings.NewReader(""), onFirstRead: func() {
		chain.Add(now.Add(time.Second), audit.Record{Event: audit.EventStop})
		testutil.WriteFile(t, path, chain.Text())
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
