package ledger_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/auditor/ledger"
	"signet/auditor/reconcile"
	"signet/testutil"
	"signet/testutil/expect"
	_ "signet/testutil/testenv"
)

// day returns the start of day n. Day 0 is the first, and day 2 is in the next year.
func day(n int) time.Time { return time.Date(2025, 12, 30+n, 0, 0, 0, 0, time.UTC) }

func number(at time.Time) int { return int(at.Sub(day(0)) / (24 * time.Hour)) }

func forged(n int, id string) reconcile.Finding {
	return reconcile.Finding{Kind: reconcile.UndeclaredSignature, Time: day(n).Add(time.Hour), Log: "vault:1", RequestID: id, Foreign: true}
}

// unsigned returns a finding that rests only on a record, although it has a request ID.
func unsigned(n int, seq uint64) reconcile.Finding {
	return reconcile.Finding{Kind: reconcile.UnsignedRecord, Time: day(n).Add(time.Hour), Record: "records:1", RequestID: fmt.Sprint("record-", seq), Seq: seq}
}

func gap(n int, cause string) reconcile.Finding {
	return reconcile.Finding{Kind: reconcile.NotEvaluated, Time: day(n), Facts: cause, Description: "a gap: " + cause}
}

// flood returns more findings than a day lists.
func flood(n int, prefix string) (all []reconcile.Finding) {
	for i := range 25 {
		all = append(all, forged(n, fmt.Sprint(prefix, i)))
	}
	return all
}

// A site runs the nightly job with a fake reconciler. Each run loads the results from disk.
type site struct {
	t        interface{ Fatal(args ...any) }
	dir      string
	since    time.Time
	ended    int // number of days that have ended
	maxDays  int
	logs     []reconcile.Finding // what the logs would show now
	accepted reconcile.Acceptances
	bound    reconcile.Acceptances                  // accepted, as the last run read it
	during   func(n int, r *reconcile.Result) error // called as day n's reconciliation ends

	sightings map[string]reconcile.Sighting // what the logs would show of earlier requests

	clock time.Time
	order []int // the days that the last run started
}

func newSite(t *testing.T) *site {
	return &site{t: t, dir: t.TempDir(), since: day(0), ended: 1, maxDays: 10, accepted: reconcile.Acceptances{}}
}

// errKilled, as the value of a panic, ends a run as SIGKILL would.
var errKilled = errors.New("killed")

func (s *site) accept(id string) {
	s.accepted[reconcile.Scope{ID: id}] = reconcile.Acceptance{By: "Ann", Reason: "ticket 7"}
}

func (s *site) acceptFirstDay() { s.accept(s.load()[0].ID) }

func (s *site) firstPath() string { return filepath.Join(s.dir, day(0).Format(time.DateOnly)+".json") }

func (s *site) load() []*ledger.Day {
	days, err := ledger.Load(s.dir, s.since, day(s.ended))
	if err != nil {
		s.t.Fatal(err)
	}
	return days
}

func (s *site) reconcile(d *ledger.Day, sought []string) (*reconcile.Result, error) {
	n := number(d.From)
	s.order = append(s.order, n)
	r := &reconcile.Result{Summary: reconcile.Summary{Verdict: reconcile.Clean, Findings: map[reconcile.Kind]int{}}}
	r.Sightings = map[string]*reconcile.Sighting{}
	for _, id := range sought {
		r.Sightings[id] = new(s.sightings[id])
	}

	for _, f := range s.logs {
		a, listed := s.bound.Find(f.RequestID, f.Kind, f.Time)
		accepted, own := listed && f.CanBeAccepted(), number(f.Time) == n && !f.Time.Before(d.From)

		switch {
		case own && accepted:
			f.AcceptedBy, f.Reason = a.By, a.Reason
			r.Accepted = append(r.Accepted, f)
		case own:
			r.Findings = append(r.Findings, f)
			r.Summary.Findings[f.Kind]++
			r.Summary.Verdict = reconcile.Inconclusive
		case !accepted && f.Kind.IndicatesMisuse():
			r.Summary.OutOfPeriod = append(r.Summary.OutOfPeriod, &f)
		}
	}

	if r.Summary.Total() > 0 {
		r.Summary.Verdict = reconcile.Found
	}
	if s.during != nil {
		return r, s.during(n, r)
	}
	return r, nil
}

// try runs the job on days, and then resets s.during.
func (s *site) try(days []*ledger.Day) error {
	defer func() {
		s.during = nil
		if r := recover(); r != nil && r != any(errKilled) {
			panic(r)
		}
	}()
	s.order = nil
	run := ledger.Run{
		Dir: s.dir, MaxDays: s.maxDays, Accepted: s.bound, Reconcile: s.reconcile, Finished: func(*ledger.Day) {},
		History: 7 * 24 * time.Hour,
		Now: func() time.Time {
			s.clock = s.clock.Add(time.Second)
			return s.clock
		},
	}
	return errors.Join(run.Prepare(days), run.Do(context.Background(), days))
}

// run runs the job on logs that show the given findings.
func (s *site) run(logs ...reconcile.Finding) {
	s.logs = logs
	var err error
	if s.bound, err = ledger.Bind(s.dir, s.accepted, true); err != nil {
		s.t.Fatal(err)
	}
	if err := s.try(s.load()); err != nil {
		s.t.Fatal(err)
	}
}

// night is like run, but a day later.
func (s *site) night(logs ...reconcile.Finding) {
	s.ended++
	s.run(logs...)
}

func (s *site) killAt(victim int) {
	s.during = func(n int, _ *reconcile.Result) error {
		if n == victim {
			panic(errKilled)
		}
		return nil
	}
}

func (s *site) edit(change func(n int, r *reconcile.Result)) {
	s.during = func(n int, r *reconcile.Result) error {
		change(n, r)
		return nil
	}
}

// states lists the days' states, with "misuse" for an open day that has shown some.
func states(days []*ledger.Day) string {
	var all []string
	for _, d := range days {
		if d.State == ledger.Open && d.HasMisuse() {
			all = append(all, "misuse")
		} else {
			all = append(all, string(d.State))
		}
	}
	return strings.Join(all, " ")
}

type stories map[string]struct {
	want string
	play func(s *site)
}

func (all stories) check(t *testing.T) {
	for name, c := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			c.play(s)
			if got := states(s.load()); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestMisuseStaysUntilAccepted(t *testing.T) {
	t.Parallel()
	a, b := forged(0, "a"), forged(0, "b")
	acceptFlood := func(n int) func(*site) {
		return func(s *site) {
			s.run(flood(0, "")...)
			s.run()
			for i := range n {
				s.accept(fmt.Sprint(i))
			}
			s.run()
		}
	}

	stories{
		"late lines fill a gap":       {"clean", func(s *site) { s.run(gap(0, "noon")); s.run() }},
		"lines are removed":           {"misuse", func(s *site) { s.run(a); s.run(gap(0, "noon")); s.run(); s.run() }},
		"a run is killed":             {"misuse", func(s *site) { s.run(a); s.killAt(0); s.run(); s.run() }},
		"one of two is accepted":      {"misuse", func(s *site) { s.run(a, b); s.accept("a"); s.run() }},
		"both are accepted":           {"accepted", func(s *site) { s.run(a, b); s.accept("a"); s.accept("b"); s.run(a) }},
		"accepted beforehand":         {"accepted", func(s *site) { s.accept("a"); s.run(a) }},
		"the ID in a record":          {"misuse", func(s *site) { s.run(unsigned(0, 1)); s.accept("record-1"); s.run() }},
		"an unlisted one is left":     {"misuse", acceptFlood(24)},
		"unlisted ones are accepted":  {"accepted", acceptFlood(25)},
		"the day after lines arrived": {"accepted", func(s *site) { s.run(a); s.acceptFirstDay(); s.run() }},
		"an acceptance is withdrawn": {"misuse", func(s *site) {
			s.accept("a")
			s.run(a, gap(0, "noon"))
			clear(s.accepted)
			s.run(a)
			s.run()
		}},
		"one request of a finding is left": {"misuse", func(s *site) {
			both := a
			both.Requests = []string{"a", "b"}
			s.run(both)
			s.accept("a")
			s.run()
		}},
		"the reconciler only counted some": {"misuse", func(s *site) {
			s.edit(func(_ int, r *reconcile.Result) { r.Summary.Findings[a.Kind]++ })
			s.run(a)
			s.accept("a")
			s.run()
		}},
		"a finding omits requests": {"misuse", func(s *site) {
			many := a
			many.Requests = slices.Repeat([]string{"a"}, 100_000)
			s.run(many)
			s.accept("a")
			s.run()
		}},
	}.check(t)
}

func TestDayIDCoversNothingUnseen(t *testing.T) {
	t.Parallel()
	type logs = []reconcile.Finding
	a, noon := forged(0, "a"), gap(0, "noon")
	bad := reconcile.Finding{Kind: reconcile.BadRecord, Time: day(0), Record: "records:1"}
	moved, moreSessions, otherKind := unsigned(0, 1), unsigned(0, 1), a
	moved.Record, moved.Time = "archive/records.gz:1", moved.Time.Add(time.Second)
	moreSessions.Sessions, otherKind.Kind = 2, reconcile.OtherLogin
	change := func(before, after logs) func(*site) {
		return func(s *site) { s.run(before...); s.acceptFirstDay(); s.run(after...); s.run(after...) }
	}

	stories{
		"unchanged":            {"accepted", change(logs{a, noon}, logs{a, noon})},
		"less":                 {"accepted", change(logs{a, noon}, logs{noon})},
		"archived":             {"accepted", change(logs{unsigned(0, 1)}, logs{moved})},
		"invalid UTF-8":        {"accepted", change(logs{forged(0, "jti:\xff")}, logs{forged(0, "jti:\xff")})},
		"misuse in a gap":      {"misuse", change(logs{noon}, logs{noon, a})},
		"another gap":          {"open", change(logs{noon}, logs{gap(0, "evening")})},
		"another kind":         {"misuse", change(logs{a}, logs{otherKind})},
		"more sessions":        {"misuse", change(logs{unsigned(0, 1)}, logs{moreSessions})},
		"a second bad line":    {"misuse", change(logs{bad}, logs{bad, bad})},
		"an unlisted one swap": {"misuse", change(flood(0, ""), append(flood(0, "")[:24], a))},
		"a gap returns":        {"misuse", func(s *site) { s.run(a, noon); change(logs{a}, logs{a, noon})(s) }},
		"more signatures": {"misuse", func(s *site) {
			s.run(a)
			s.acceptFirstDay()
			s.edit(func(_ int, r *reconcile.Result) { r.Summary.Signatures++ })
			s.run(a)
		}},
		"more signatures, but clean": {"accepted", func(s *site) {
			s.run(a)
			s.acceptFirstDay()
			s.edit(func(_ int, r *reconcile.Result) { r.Summary.Signatures++ })
			s.run()
		}},
		"unreadable logs": {"open", func(s *site) {
			s.run(noon)
			s.acceptFirstDay()
			s.during = func(int, *reconcile.Result) error { return os.ErrPermission }
			s.run(noon)
		}},
	}.check(t)
}

func TestNextDayReopens(t *testing.T) {
	t.Parallel()
	a, b, atEdge := forged(0, "a"), forged(0, "b"), unsigned(0, 1)
	atEdge.Time = day(0).Add(time.Second)
	acceptAll := func(s *site, logs ...reconcile.Finding) { s.run(logs...); s.acceptFirstDay(); s.run(logs...) }
	removeAtOnce := func(s *site) { s.edit(func(int, *reconcile.Result) { s.logs = nil }) }

	stories{
		"a clean day":              {"misuse clean", func(s *site) { s.run(); s.night(a) }},
		"an accepted finding":      {"misuse clean", func(s *site) { s.accept("a"); s.run(a); s.night(a, b) }},
		"an accepted day":          {"misuse clean", func(s *site) { acceptAll(s, a); s.night(a, b) }},
		"nothing new":              {"accepted clean", func(s *site) { acceptAll(s, flood(0, "")...); clear(s.accepted); s.night(flood(0, "")...) }},
		"an emptied accept file":   {"accepted clean", func(s *site) { s.accept("a"); s.run(a); clear(s.accepted); s.night(a) }},
		"removed during the run":   {"misuse clean", func(s *site) { s.run(); removeAtOnce(s); s.night(a) }},
		"removed after a kill":     {"misuse clean", func(s *site) { s.run(); s.killAt(0); s.night(a); s.run() }},
		"removed while it waits":   {"misuse clean", func(s *site) { s.maxDays = 1; s.night(a); s.run() }},
		"an ID from before":        {"misuse clean", func(s *site) { s.run(gap(0, "noon")); s.acceptFirstDay(); removeAtOnce(s); s.night(a) }},
		"before the installation":  {"clean clean", func(s *site) { s.since = a.Time.Add(time.Second); s.run(a); s.night(a) }},
		"two days later":           {"misuse clean clean", func(s *site) { s.night(); s.night(a) }},
		"clock skew at the edge":   {"clean clean", func(s *site) { s.run(); removeAtOnce(s); s.night(atEdge) }},
		"real misuse at the edge":  {"misuse clean", func(s *site) { s.run(); s.night(atEdge) }},
		"a record beyond the edge": {"misuse clean", func(s *site) { s.run(); removeAtOnce(s); s.night(unsigned(0, 1)) }},
		"a signature at the edge": {"misuse clean", func(s *site) {
			early := a
			early.Time = atEdge.Time
			s.run()
			removeAtOnce(s)
			s.night(early)
		}},
		"a gap is not misuse": {"clean open", func(s *site) {
			s.run()
			s.maxDays = 1
			s.edit(func(_ int, r *reconcile.Result) {
				r.Findings, r.Summary.Verdict = append(r.Findings, gap(0, "noon")), reconcile.Inconclusive
			})
			s.night()
		}},
		"the edge counts once": {"clean open", func(s *site) {
			removeAtOnce(s)
			s.night(atEdge, gap(1, "noon"))
			s.maxDays = 1
			s.run(atEdge, gap(1, "noon"))
		}},
		"a line in the next day's file": {"misuse misuse", func(s *site) {
			s.run()
			s.edit(func(n int, r *reconcile.Result) {
				if n == 1 {
					r.Findings, r.Summary.Verdict = append(r.Findings, a), reconcile.Found
				}
			})
			s.night()
		}},
	}.check(t)
}

func TestOrderOfDays(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.ended, s.maxDays = 5, 3
	s.killAt(3)
	for _, want := range [][]int{{4, 3}, {4, 2, 1}, {4, 0, 3}, {4, 1, 0}} {
		s.run(gap(0, ""), gap(1, ""), gap(3, ""), gap(4, ""))
		if !slices.Equal(s.order, want) {
			t.Errorf("got %v, want %v", s.order, want)
		}
	}
}

func TestEachSenderIsListed(t *testing.T) {
	t.Parallel()
	s, other := newSite(t), forged(0, "other")
	other.Principal.RemoteAddress = "10.0.0.66"
	s.run(append(flood(0, ""), other, other)...)
	got := s.load()[0].Findings
	if len(got) != 21 {
		t.Fatalf("got %d findings, want 21", len(got))
	}
	expect.Equal(t, "findings[19].More", got[19].More, 5)
	expect.Equal(t, "findings[20].ID", got[20].ID, "other")
	s.run()
	s.run()
	if got := s.load()[0].Earlier; len(got) != 22 || !strings.HasPrefix(got[21].Description, "5 more") {
		t.Errorf("got %+v, want the same findings and their count", got)
	}
}

func TestReopenedDayDropsItsApprover(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.run(gap(0, "noon"))
	s.acceptFirstDay()
	s.run(gap(0, "noon"))
	s.night(forged(0, "a"))
	if got := s.load()[0].Approvals(); len(got) > 0 {
		t.Errorf("got %v, who has not seen the signature", got)
	}
}

func TestMisuseInUnreadableDayKeepsNextDayOpen(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.run()
	backup := testutil.ReadFile(t, s.firstPath())
	testutil.WriteFile(t, s.firstPath(), "")
	s.night(forged(0, "a"))
	testutil.WriteFile(t, s.firstPath(), backup)
	s.run(forged(0, "a"))
	if got := states(s.load()); got != "misuse clean" {
		t.Errorf("got %q", got)
	}
}

func TestFailureToSaveHidesNoFinding(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.dir, s.ended, s.logs = filepath.Join(s.dir, "missing"), 2, []reconcile.Finding{forged(0, "a")}
	s.edit(func(int, *reconcile.Result) { s.logs = nil })
	days := s.load()
	if err := s.try(days); !errors.Is(err, os.ErrNotExist) || states(days) != "misuse open" {
		t.Errorf("got %q and %v", states(days), err)
	}
}

// Canceled attempts would send days that were never examined to the back of the queue.
func TestCanceledRunStartsNoFurtherDay(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.ended = 3
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	run := ledger.Run{Dir: s.dir, MaxDays: 3, Reconcile: s.reconcile, Finished: func(*ledger.Day) { cancel() }, Now: time.Now}
	if err := run.Do(ctx, s.load()); err != nil || !slices.Equal(s.order, []int{2}) {
		t.Errorf("got the days %v and %v, want only the newest", s.order, err)
	}
}

func TestEachFindingIsListedOnce(t *testing.T) {
	t.Parallel()
	s, record := newSite(t), unsigned(0, 1)
	s.run(record)
	s.run(record)
	s.maxDays = 1
	s.night(record, forged(0, "a"))
	d := s.load()[0]
	if len(d.Findings) != 1 || d.Findings[0].ID != "" {
		t.Errorf("got %+v, want the record, without the ID that its writer chose", d.Findings)
	}
	if len(d.Earlier) != 1 || d.Earlier[0].ID != "a" {
		t.Errorf("got %+v from other runs, want only the signature", d.Earlier)
	}
}

func TestReopenedDayIsCheckedAgainInSameRun(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.maxDays = 1
	s.night(gap(1, "noon"))
	s.maxDays = 10
	s.edit(func(n int, _ *reconcile.Result) {
		if n == 0 {
			s.logs = []reconcile.Finding{forged(0, "a")}
		}
	})
	s.night()
	if want := []int{2, 0, 1, 0}; !slices.Equal(s.order, want) {
		t.Errorf("got %v, want %v", s.order, want)
	}
}

func TestReopenedDayIsNotCalledClean(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.run()
	s.maxDays = 1
	s.night(forged(0, "a"))
	if got, want := s.load()[0].WhyOpen(), "possible misuse"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
