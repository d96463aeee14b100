package ledger_test

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"signet/auditor/reconcile"
	"signet/testutil"
)

func ofKind(kind reconcile.Kind, id string) reconcile.Finding {
	f := forged(0, id)
	f.Kind = kind
	return f
}

// explain makes the logs show the requests, each with a record.
func (s *site) explain(ids ...string) {
	s.sightings = map[string]reconcile.Sighting{}
	for _, id := range ids {
		s.sightings[id] = reconcile.Sighting{Logged: true, Recorded: true}
	}
}

func TestRecheck(t *testing.T) {
	t.Parallel()
	a, b, doubted := forged(0, "a"), forged(0, "b"), ofKind(reconcile.NotEvaluated, "x")
	const xGone = "1 of 2 requests are GONE from Vault's log, such as x"

	for name, c := range map[string]struct {
		play  func(s *site)
		state string
		want  []string // the start of each line
	}{
		"records arrive": {state: "misuse", want: []string{"all 3 requests are still in Vault's log, and now have records"}, play: func(s *site) {
			s.run(a, b, doubted)
			s.explain("a", "b", "x")
			s.run()
		}},
		"each removed request is named": {state: "misuse", want: []string{"2 of 3 requests are GONE from Vault's log, such as a b"}, play: func(s *site) {
			s.run(a, b, doubted)
			s.explain("x")
			s.run()
		}},
		"a request is edited to look rejected": {state: "misuse", want: []string{"1 of 1 request is still in Vault's log, but WITHOUT a record, such as a"}, play: func(s *site) {
			s.run(a)
			s.sightings = map[string]reconcile.Sighting{"a": {Logged: true}}
			s.run()
		}},
		"an inconclusive request is removed": {state: "misuse", want: []string{xGone}, play: func(s *site) {
			s.run(a, doubted)
			s.explain("a")
			s.run()
			s.run()
		}},
		"an inconclusive request is removed before the day shows misuse": {state: "misuse", want: []string{xGone}, play: func(s *site) {
			s.run(doubted)
			s.run(a)
			s.explain("a")
			s.run()
		}},
		"a request is removed beside a current finding": {state: "misuse", want: []string{"1 of 1 request is GONE from Vault's log, such as x"}, play: func(s *site) {
			s.run(a, doubted)
			s.run(a)
		}},
		"a request is removed from a day that is only inconclusive": {state: "open", want: []string{"1 of 1 request is GONE"}, play: func(s *site) {
			s.run(doubted)
			s.run(gap(0, "a damaged line"))
		}},
		"a run has no log to read": {state: "misuse", want: []string{"1 of 1 request is GONE"}, play: func(s *site) {
			s.run(a)
			s.edit(func(_ int, r *reconcile.Result) { r.Sightings = nil })
			s.run(gap(0, "neither log was examined"))
		}},
		"an inconclusive run does not reassure": {state: "misuse", play: func(s *site) {
			s.run(a)
			s.explain("a")
			s.run(gap(0, "a damaged line"))
		}},
		"a failed run withdraws the statement": {state: "misuse", play: func(s *site) {
			s.run(a)
			s.explain("a")
			s.run()
			s.during = func(int, *reconcile.Result) error { return errors.New("unreadable") }
			s.run()
		}},
		"a finding of the next day's run withdraws the statement": {state: "misuse clean", play: func(s *site) {
			s.run(a)
			s.explain("a")
			s.run()
			s.maxDays = 1
			s.night(b)
		}},
		"an accepted request is left out": {state: "misuse", want: []string{"the only request is still in Vault's log, and now has a record"}, play: func(s *site) {
			s.run(a, b, ofKind(reconcile.NotEvaluated, "b"))
			s.accept("b")
			s.explain("a")
			s.run()
		}},
		"a day that was only inconclusive closes": {state: "clean", play: func(s *site) {
			s.run(doubted)
			s.explain("x")
			s.run()
		}},
		"a request that always had a record is edited": {
			state: "misuse",
			want:  []string{"all 2 requests are still in Vault's log\n", "1 finding could NOT be checked beyond the request ID (extra_item): confirm"},
			play: func(s *site) {
				s.run(a, ofKind(reconcile.ExtraItem, "b"))
				s.explain("a", "b")
				s.run()
			},
		},
		"a policy write needs no record": {
			state: "misuse",
			want:  []string{"the only request is still in Vault's log\n", "1 finding could NOT be checked beyond the request ID (policy_changed): confirm that a change of yours"},
			play: func(s *site) {
				s.run(ofKind(reconcile.PolicyChanged, "a"))
				s.sightings = map[string]reconcile.Sighting{"a": {Logged: true}}
				s.run()
			},
		},
		"findings have no request": {
			state: "misuse",
			want: []string{
				"1 finding without a request ID could NOT be checked (audit_device_changed): confirm",
				"1 finding without a request ID could NOT be checked (bad_record): confirm that the replica's own file",
				"1 finding without a request ID could NOT be checked (undeclared_signature): late or restored records",
				"1 finding without a request ID could NOT be checked (unknown_token): confirm that the API's log",
				"2 findings without a request ID could NOT be checked (unsigned_record): late or restored lines of Vault's log",
			},
			play: func(s *site) {
				s.edit(func(_ int, r *reconcile.Result) { r.Summary.Findings[reconcile.UndeclaredSignature] += 5 }) // only counted
				s.run(unsigned(0, 1), unsigned(0, 2), ofKind(reconcile.BadRecord, ""), ofKind(reconcile.UnknownToken, "jti:c"), ofKind(reconcile.AuditDeviceChanged, "log_raw"))
				s.run()
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			c.play(s)
			days := s.load()
			starts := func(line, want string) bool { return strings.HasPrefix(line+"\n", want) }
			if got := days[0].Recheck; states(days) != c.state || !slices.EqualFunc(got, c.want, starts) {
				t.Errorf("got %s with %q, want %s with %q", states(days), got, c.state, c.want)
			}
		})
	}
}

// Stored results hold these requests under the kind "rechecked".
func TestInconclusiveRequestsAreStoredUntilTheDayIsClean(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	shown := func() string {
		var file struct{ Shown json.RawMessage }
		if err := json.Unmarshal(testutil.ReadFile(t, s.firstPath()), &file); err != nil {
			t.Fatal(err)
		}
		return string(file.Shown)
	}
	s.run(ofKind(reconcile.NotEvaluated, "x"))
	s.run(ofKind(reconcile.NotEvaluated, "y"))
	if want := `{"not_judged":{"ids":["y"]},"rechecked":{"ids":["x"]}}`; shown() != want {
		t.Errorf("got %s, want %s", shown(), want)
	}
	s.explain("x", "y")
	s.run()
	if shown() != "" {
		t.Errorf("got %s for a clean day, want no IDs", shown())
	}
}

func TestGoneRequestKeepsItsDayOpen(t *testing.T) {
	t.Parallel()
	remove := func(s *site) {
		s.run(ofKind(reconcile.NotEvaluated, "x"))
		s.run()
	}
	stories{
		"it stays gone":       {"open clean", func(s *site) { remove(s); s.night() }},
		"it returns":          {"clean", func(s *site) { remove(s); s.explain("x"); s.run() }},
		"the day is accepted": {"accepted", func(s *site) { remove(s); s.acceptFirstDay(); s.run() }},
		"a clean day has no ID yet": {"accepted clean clean", func(s *site) {
			own := forged(0, "a")
			own.Foreign = false
			s.night()
			s.edit(func(int, *reconcile.Result) { s.logs = nil })
			s.night(own)
			if !s.load()[0].CanBeAccepted() {
				s.t.Fatal("the day cannot be accepted")
			}
			s.acceptFirstDay()
			s.run()
		}},
	}.check(t)
}
