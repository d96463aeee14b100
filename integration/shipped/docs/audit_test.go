package docs_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"signet/auditor/reconcile"
	"signet/auditor/trace"
	"signet/refresh"
	"signet/testutil"
)

// TestFindingsReference checks that the manual lists exactly the findings that reconciliation
// can report.
func TestFindingsReference(t *testing.T) {
	t.Parallel()
	var want []string
	for _, kind := range reconcile.Kinds {
		want = append(want, string(kind))
	}
	checkReference(t, referenceRows(t, "audit/reference.md", "Findings"), want)
}

// TestTraceVerdictsReference checks that the manual lists exactly the verdicts that `signet
// audit trace` can return, and that each row quotes the headline that the command prints
// for that verdict.
func TestTraceVerdictsReference(t *testing.T) {
	t.Parallel()
	rows := referenceRows(t, "audit/reference.md", "Trace verdicts")
	var want []string
	for verdict, headline := range trace.Headlines {
		want = append(want, string(verdict))
		if row, cell := rows[string(verdict)], "`"+headline+"` |"; !strings.HasPrefix(row, cell) {
			t.Errorf("verdict %s: got row %q, want prefix %q", verdict, row, cell)
		}
	}
	checkReference(t, rows, want)
}

// TestSessionEventsReference checks that integrate/sessions.md lists exactly the kinds of refresh
// token events that a session store counts.
func TestSessionEventsReference(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	refresh.New(refresh.Config{Registerer: registry})
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, family := range families {
		if family.GetName() != "signet_refresh_events_total" {
			continue
		}
		for _, series := range family.GetMetric() {
			want = append(want, series.GetLabel()[0].GetValue())
		}
	}
	checkReference(t, referenceRows(t, "integrate/sessions.md", "Session events"), want)
}

// referenceRows finds the section with the given title in page and parses its table. It
// considers only rows that start with a name in code font, and maps each name to the rest
// of its row.
func referenceRows(t *testing.T, page, title string) map[string]string {
	t.Helper()
	_, section, _ := strings.Cut(string(testutil.ReadFile(t, "../../../docs/"+page)), "# "+title+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	rows := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (.*)$").FindAllStringSubmatch(section, -1) {
		rows[row[1]] = row[2]
	}
	if len(rows) == 0 {
		t.Fatalf("%s has no table under %q", page, title)
	}
	return rows
}

func checkReference(t *testing.T, rows map[string]string, want []string) {
	t.Helper()
	for _, name := range want {
		if _, ok := rows[name]; !ok {
			t.Errorf("%s is in the code but not in the manual", name)
		}
	}
	for name := range rows {
		if !slices.Contains(want, name) {
			t.Errorf("%s is in the manual but not in the code", name)
		}
	}
}
