package page_test

import (
	"strings"
	"testing"

	"signet/auditor/ledger"
	"signet/auditor/report"
	"signet/auditor/report/page"
)

func TestDaysDecideVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		days                   report.Days
		class, verdict, answer string
	}{
		"clean":      {report.Days{Clean: 30}, "good", "No open findings", "30 days clean, 0 accepted and 0 open."},
		"no day":     {report.Days{}, "good", "No open findings", "has no result for this period."},
		"accepted":   {report.Days{Clean: 1, Accepted: 2}, "warn", "To review: 2 days were accepted", "1 day clean, 2 accepted"},
		"open":       {report.Days{Open: 1}, "warn", "Not proven: 1 day is still open", "Not proven"},
		"misuse":     {report.Days{Open: 1, Misuse: 1}, "bad", "Action needed: the nightly audit found possible misuse on 1 day", "Not proven"},
		"unreadable": {report.Days{Error: "permission denied"}, "warn", "Not proven: the nightly audit's results", "Not proven"},
	} {
		t.Run(name, func(t *testing.T) {
			r := cleanReport()
			r.Days = &c.days
			answers(t, r)[signatures].want(t, c.class, c.answer)
			verdict := page.Verdict(r)
			if last := verdict[len(verdict)-1]; !strings.HasPrefix(last, c.verdict) {
				t.Errorf("got the verdict %q, want it to end with %q", verdict, c.verdict)
			}
		})
	}
}

func TestDaysStayOnFirstPage(t *testing.T) {
	for name, r := range map[string]*report.Report{
		"much small print": wordyReport(),
		"not compared":     reportWithVerdict(oneTokenHistory(), report.NotCompared),
	} {
		t.Run(name, func(t *testing.T) {
			r.Days = &report.Days{Open: 1, Misuse: 1}
			answers(t, r)[signatures].want(t, "bad", "and 1 open.")
		})
	}
}

func TestDayTableQuotesText(t *testing.T) {
	r := cleanReport()
	r.Days = &report.Days{NotClean: []report.DayResult{
		{Date: "2026-11-03", State: ledger.Open, Reason: "<b>reason", Found: []string{"<b>sender"}},
		{Date: "2026-11-04", State: ledger.Accepted, Acceptances: []ledger.Acceptance{{By: "<b>ada", Reason: "<b>drill"}}},
	}}
	got := string(render(t, r))
	for _, want := range []string{"2026-11-03", "&lt;b&gt;reason", "&lt;b&gt;sender", "2026-11-04", "&lt;b&gt;ada", "&lt;b&gt;drill"} {
		if !strings.Contains(got, want) {
			t.Errorf("page does not contain %q", want)
		}
	}
	if strings.Contains(got, "There are none") {
		t.Error("the page says that there are no findings")
	}
}

func TestPageSaysWhyResultsAreUnreadable(t *testing.T) {
	r := cleanReport()
	r.Days = &report.Days{Error: "permission denied"}
	if got := string(render(t, r)); !strings.Contains(got, r.Days.Error) || strings.Contains(got, "There are none") {
		t.Error("the page omits the error, or says that there are no findings")
	}
}
