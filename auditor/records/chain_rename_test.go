package records_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/testutil/expect"
)

// A replica continues the chain in its file under a new name.
func TestRenamedReplica(t *testing.T) {
	var chain recordstest.Chain
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, chain.Replica = range []string{"old", "new", "old"} {
		for _, event := range []audit.Event{audit.EventStart, audit.EventRejected, audit.EventStop} {
			at = at.Add(time.Second)
			chain.Add(at, audit.Record{Event: event})
		}
	}
	lines := chain.Lines
	edited := strings.Replace(lines[2], `"event":`, `"trace_id":"edited","event":`, 1)

	for name, test := range map[string]struct {
		lines     []string
		lackOlder []string
		breaks    int
	}{
		"renamed":                        {lines: lines[:6]},
		"renamed back":                   {lines: lines},
		"without the old name":           {lines: lines[3:6], lackOlder: []string{"new"}},
		"without its first record":       {lines: lines[1:6], lackOlder: []string{"old"}},
		"without its last record":        {lines: slices.Concat(lines[:2], lines[3:6]), lackOlder: []string{"new"}},
		"its last record was edited":     {lines: slices.Concat(lines[:2], []string{edited}, lines[3:6]), lackOlder: []string{"new"}},
		"without the name in the middle": {lines: slices.Concat(lines[:3], lines[6:]), breaks: 1},
	} {
		t.Run(name, func(t *testing.T) {
			breaks := 0
			source := logscan.Source{Paths: []string{logscan.Stdin}, Stdin: strings.NewReader(strings.Join(test.lines, "\n") + "\n")}
			summary, err := records.Read(t.Context(), source, func(records.Problem) { breaks++ }, func(*records.Record) error { return nil })
			if err != nil {
				t.Fatal(err)
			}

			var lackOlder []string
			for _, r := range summary.Replicas {
				if r.OlderRecordsNote != "" {
					lackOlder = append(lackOlder, r.Name)
				}
			}
			expect.Equal(t, "replicas that lack older records", lackOlder, test.lackOlder)
			expect.Equal(t, "breaks", breaks, test.breaks)
		})
	}
}
