package ledger_test

import (
	"regexp"
	"testing"

	"signet/auditor/reconcile"
	"signet/testutil"
)

func TestIDAloneAcceptsOnlyWhatWasShown(t *testing.T) {
	t.Parallel()
	a, doubt, other := forged(0, "a"), ofKind(reconcile.NotEvaluated, "a"), ofKind(reconcile.BrokenAnchor, "a")
	noon := gap(0, "noon")
	acceptAs := func(s *site, kind reconcile.Kind) {
		s.accepted[reconcile.ScopeOf("a", kind, day(0))] = reconcile.Acceptance{By: "Bob", Reason: "ticket 8"}
	}
	// downgrade leaves of the first day's result what 0.21.0 stores.
	downgrade := func(s *site) {
		added := regexp.MustCompile(`,"files":.*}`)
		testutil.WriteFile(t, s.firstPath(), added.ReplaceAllString(string(testutil.ReadFile(t, s.firstPath())), "}"))
	}
	twice := func(s *site, logs ...reconcile.Finding) { s.run(logs...); s.run(logs...) }

	stories{
		"the same kind":           {"accepted", func(s *site) { s.run(doubt); s.accept("a"); s.run(doubt) }},
		"both kinds were shown":   {"accepted", func(s *site) { s.run(a, other); s.accept("a"); s.run(a, other) }},
		"another kind instead":    {"misuse", func(s *site) { s.run(doubt); s.accept("a"); twice(s, a) }},
		"another kind too":        {"misuse", func(s *site) { s.run(a); s.accept("a"); twice(s, a, other) }},
		"the other kind is gone":  {"misuse", func(s *site) { s.run(a); s.accept("a"); s.run(a, other); twice(s, a) }},
		"a doubt that went away":  {"misuse", func(s *site) { s.run(doubt); s.run(noon); s.accept("a"); twice(s, a) }},
		"accepted beforehand":     {"misuse", func(s *site) { s.accept("a"); s.run(a, noon); twice(s, a, other) }},
		"the other kind is named": {"accepted", func(s *site) { s.run(doubt); s.accept("a"); s.run(a); acceptAs(s, a.Kind); s.run(a) }},
		"added to a named kind":   {"accepted", func(s *site) { acceptAs(s, a.Kind); s.run(a, other); s.accept("a"); s.run(a, other) }},
		"seen by the next day":    {"misuse clean", func(s *site) { s.accept("a"); s.run(a); s.night(a, other) }},
		"another day":             {"accepted misuse", func(s *site) { s.accept("a"); s.run(a); s.ended++; twice(s, a, forged(1, "a")) }},
		"a fact about a key": {"accepted accepted", func(s *site) {
			s.run(forged(0, "backup:es"))
			s.accept("backup:es")
			s.run(forged(0, "backup:es"))
			s.night(forged(1, "backup:es"))
		}},
		"closed by 0.21.0":  {"accepted clean", func(s *site) { s.accept("a"); s.run(a); downgrade(s); s.night(a) }},
		"open under 0.21.0": {"misuse", func(s *site) { s.accept("a"); s.run(a, noon); downgrade(s); s.run(a, noon); twice(s, a, other) }},
		"another day after 0.21.0": {"accepted misuse", func(s *site) {
			s.accept("a")
			s.run(a)
			downgrade(s)
			s.night(a, forged(1, "a"))
		}},
		"the line was removed": {"misuse", func(s *site) {
			s.accept("a")
			twice(s, a, noon)
			clear(s.accepted)
			s.accept("b")
			s.run(a, noon)
		}},
		"a doubt under 0.21.0": {"misuse", func(s *site) {
			s.run(doubt, noon)
			s.accept("a")
			s.run(doubt, noon)
			downgrade(s)
			twice(s, a)
		}},
		"a doubt in a day that 0.21.0 closed": {"accepted clean", func(s *site) {
			s.run(doubt, noon)
			s.accept("a")
			s.run(doubt, noon)
			s.acceptFirstDay()
			s.run(doubt, noon)
			downgrade(s)
			s.night(a)
			if _, ok := s.bound.Find("a", a.Kind, a.Time); ok {
				s.t.Fatal("the accepted doubt covers a forgery")
			}
		}},
	}.check(t)
}
