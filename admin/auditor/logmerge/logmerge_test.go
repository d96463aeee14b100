package logmerge_test

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/vaultlog"
	"signet/audit"
	"signet/audit/recordstest"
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

func TestMissingReportsEachEndOnce(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2026, 3, 1, hour, 0, 0, 0, time.UTC) }
	coverage := logmerge.Coverage{Log: logscan.Span{From: at(10), To: at(12)}}
	const (
		startsTooLate = "Vault's audit log starts at 2026-03-01 10:00:00 and does not cover 2026-03-01 08:00:00; include the older files"
		endsTooEarly  = "Vault's audit log ends at 2026-03-01 12:00:00 and does not cover 2026-03-01 14:00:00; include the newer files"
	)
	for name, c := range map[string]struct {
		period logscan.Span
		want   []string
	}{
		"unbounded":           {},
		"covered":             {period: logscan.Span{From: at(10), To: at(12)}},
		"entirely before":     {logscan.Span{From: at(8), To: at(9)}, []string{startsTooLate}},
		"entirely after":      {logscan.Span{From: at(13), To: at(14)}, []string{endsTooEarly}},
		"longer at both ends": {logscan.Span{From: at(8), To: at(14)}, []string{startsTooLate, endsTooEarly}},
		"only an early end":   {logscan.Span{To: at(8)}, []string{startsTooLate}},
		"only a late start":   {logscan.Span{From: at(14)}, []string{endsTooEarly}},
	} {
		if got := coverage.Missing(c.period, time.Minute); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
