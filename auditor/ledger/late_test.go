package ledger_test

import (
	"strings"
	"testing"

	"signet/auditor/reconcile"
)

func lateExport() reconcile.Finding {
	f := ofKind(reconcile.Export, "a")
	f.Foreign = false // set only for signatures
	return f
}

func TestLaterDayReopens(t *testing.T) {
	t.Parallel()
	own := forged(0, "a")
	own.Foreign = false

	// glimpse runs a night on which only the newest day's reconciliation has the finding.
	glimpse := func(s *site, f reconcile.Finding) {
		s.edit(func(int, *reconcile.Result) { s.logs = nil })
		s.night(f)
	}
	stories{
		"another identity":     {"misuse clean clean", func(s *site) { s.night(); glimpse(s, forged(0, "a")) }},
		"only a record":        {"clean clean clean", func(s *site) { s.night(); glimpse(s, unsigned(0, 1)) }},
		"an API's log":         {"clean clean clean", func(s *site) { s.night(); glimpse(s, ofKind(reconcile.UnknownToken, "jti:a")) }},
		"a replica, confirmed": {"misuse clean clean", func(s *site) { s.night(); s.night(own) }},
		"a replica, explained": {"clean clean clean", func(s *site) { s.night(); s.explain("a"); glimpse(s, own) }},
		"a replica, removed":   {"open clean clean", func(s *site) { s.night(); glimpse(s, own) }},
		"an export, removed":   {"misuse clean clean", func(s *site) { s.night(); glimpse(s, lateExport()) }},
		"a replica, removed beside other misuse": {"misuse clean clean", func(s *site) {
			s.night(forged(0, "b"))
			s.accept("b")
			glimpse(s, own)
		}},
		"a replica, removed from an accepted gap": {"misuse clean clean", func(s *site) {
			s.run(gap(0, "noon"))
			s.acceptFirstDay()
			s.night(gap(0, "noon"))
			glimpse(s, own)
		}},
		"a replica, removed from a gap whose acceptance is waiting": {"open clean clean", func(s *site) {
			s.night(gap(0, "noon"))
			s.acceptFirstDay()
			glimpse(s, own)
		}},
	}.check(t)
}

// A resent log can be older than the records that a run reads.
func TestReplicasSignatureCountsOnlyBesideItsRecords(t *testing.T) {
	t.Parallel()
	seenBy := func(n int) func(*site) {
		return func(s *site) {
			own := forged(0, "a")
			own.Foreign = false
			s.ended = n
			s.run()
			s.night(own)
		}
	}
	stories{
		"after a week": {"misuse" + strings.Repeat(" clean", 7), seenBy(7)},
		"a day later":  {"clean" + strings.Repeat(" clean", 8), seenBy(8)},
		"an export needs no records": {"misuse" + strings.Repeat(" clean", 8), func(s *site) {
			s.ended = 8
			s.run()
			s.night(lateExport())
		}},
	}.check(t)
}
