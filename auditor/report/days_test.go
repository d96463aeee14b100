package report_test

import (
	"testing"
	"time"

	"signet/auditor/ledger"
	"signet/auditor/report"
	"signet/testutil/expect"
)

// A report without records has no end, but the results remember what the records showed.
func TestReportWithoutEndShowsOpenDays(t *testing.T) {
	t.Parallel()
	var r report.Report
	r.SetDays([]*ledger.Day{{From: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), State: ledger.Open}}, nil)
	if r.Days.Open != 1 {
		t.Errorf("got %+v, want one open day", r.Days)
	}
}

func TestDaySaysWhatItFound(t *testing.T) {
	t.Parallel()
	findings := func(descriptions ...string) (all []ledger.Finding) {
		for _, text := range descriptions {
			all = append(all, ledger.Finding{Description: text})
		}
		return all
	}
	for name, c := range map[string]struct {
		day  ledger.Day
		want []string
	}{
		"current and earlier": {
			ledger.Day{Findings: findings("a"), Earlier: []ledger.Finding{{Description: "b", Who: "a root token"}}},
			[]string{"Found: a", "Found: b (a root token)"},
		},
		"repetitions do not count": {
			ledger.Day{Findings: findings("a", "a", "b", "c", "d", "e", "a")},
			[]string{"Found: a", "Found: b", "Found: c", "Found: d", "Found: e"},
		},
		"the limit spares the last check": {
			ledger.Day{Findings: findings("a", "b", "c", "d", "e", "f", "g"), Recheck: []string{"intact", "unchecked"}},
			[]string{
				"Found: a", "Found: b", "Found: c", "Found: d", "Found: e", "Further findings are not shown here.",
				"At the last check: intact", "At the last check: unchecked",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.day.From, c.day.State = baseTime, ledger.Accepted

			var r report.Report
			r.SetDays([]*ledger.Day{&c.day}, nil)

			expect.Equal(t, "lines", r.Days.NotClean[0].Found, c.want)
		})
	}
}
