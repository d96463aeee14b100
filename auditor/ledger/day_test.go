package ledger_test

import (
	"testing"
	"time"

	"signet/auditor/ledger"
	"signet/auditor/reconcile"
	"signet/testutil/expect"
)

func TestTokensAreKnownOnlyForClosedDayWithoutDoubt(t *testing.T) {
	t.Parallel()
	change := reconcile.Finding{Kind: reconcile.Restore, Time: day(0), RequestID: "a"}
	for name, c := range map[string]struct {
		found        []reconcile.Finding
		accept, want bool
	}{
		"clean":           {want: true},
		"open":            {found: []reconcile.Finding{change}},
		"accepted change": {found: []reconcile.Finding{change}, accept: true, want: true},
		"accepted day with a signature that has no record": {found: []reconcile.Finding{forged(0, "a")}, accept: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.run(c.found...)
			if c.accept {
				s.acceptFirstDay()
				s.run(c.found...)
			}

			_, known := s.load()[0].Tokens()

			expect.Equal(t, "known", known, c.want)
		})
	}
}

// A later auditor.since drops such a day, so it must have nothing else to show.
func TestPrecedesLogs(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*ledger.Day)
		want   bool
	}{
		"nothing else":       {func(*ledger.Day) {}, true},
		"closed":             {func(d *ledger.Day) { d.State = ledger.Accepted }, false},
		"logs begin in time": {func(d *ledger.Day) { d.LogsBegin = time.Time{} }, false},
		"earlier misuse":     {func(d *ledger.Day) { d.Earlier = make([]ledger.Finding, 1) }, false},
		"requests are gone":  {func(d *ledger.Day) { d.Recheck = []string{"gone"} }, false},
		"last run failed":    {func(d *ledger.Day) { d.Error = "unreadable" }, false},
	} {
		d := &ledger.Day{State: ledger.Open, LogsBegin: day(1)}
		c.change(d)
		expect.Equal(t, name, d.PrecedesLogs(), c.want)
	}
}
