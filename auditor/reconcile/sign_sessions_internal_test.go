package reconcile

import (
	"cmp"
	"runtime"
	"strconv"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/records"
	"signet/testutil/realtest"
)

func TestSkippedRevocationsAreInconclusive(t *testing.T) {
	t.Parallel()
	for _, event := range []audit.Event{audit.EventRevoked, audit.EventUndelivered} {
		t.Run(string(event), func(t *testing.T) {
			r := newRun(Config{}, secondPass{})
			r.sessions.maxRevocations, r.sessions.maxUndelivered = 1, 1
			for i, want := range []Verdict{Clean, Inconclusive} {
				var record records.Record
				record.Event, record.SID = event, []byte(strconv.Itoa(i))
				r.sessions.addEvent(&record)
				r.sessions.finish()
				if got := (&Summary{Findings: r.findings.counts}).verdict(); got != want {
					t.Errorf("record %d: got verdict %s, want %s", i+1, got, want)
				}
			}
		})
	}
}

// liveBytes returns the size of the reachable heap. Its callers must not be parallel tests.
func liveBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// After each logout, the user logs in again.
func TestLongManyLogoutsAreHeld(t *testing.T) {
	realtest.Long(t)
	for name, c := range map[string]struct {
		logouts, maxBytes int
		everywhere        bool
	}{
		"of one session":  {logouts: 17_500 * 61, maxBytes: 64},
		"of all sessions": {logouts: 66_000, maxBytes: 128, everywhere: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRun(Config{}, secondPass{}).sessions
			before := liveBytes()
			var logout, token records.Record
			logout.Event, logout.Time = audit.EventRevoked, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
			token.Grant, token.SID, token.Time = []byte("issue"), []byte("new"), logout.Time.Add(time.Hour)

			for i := range c.logouts {
				logout.Subject = []byte(strconv.Itoa(i))
				if !c.everywhere {
					logout.SID = logout.Subject
				}
				s.addEvent(&logout)
				token.Subject = logout.Subject
				s.addIntent(&token)
			}

			if each := (liveBytes() - before) / c.logouts; each > c.maxBytes || s.skipped > 0 {
				t.Errorf("got %d bytes for each logout and %d skipped, want at most %d and none", each, s.skipped, c.maxBytes)
			}

			token.Grant = []byte("refresh_token")
			if s.addIntent(&token) != nil {
				t.Error("the new session counts as revoked")
			}

			token.SID = logout.Subject
			if s.addIntent(&token) == nil {
				t.Error("the last logout was forgotten")
			}
		})
	}
}

func TestRevokingOneTokenKeepsItsSession(t *testing.T) {
	t.Parallel()
	var r records.Record
	r.Event, r.SID = audit.EventRevoked, []byte("sid")
	if revocationCause(&r) == "" {
		t.Error("a session's revocation was ignored")
	}
	r.JTI = []byte("jti")
	if got := revocationCause(&r); got != "" {
		t.Errorf("a token's revocation counts for its session: %s", got)
	}
}

func TestRepeatedLogoutsOfOneUser(t *testing.T) {
	t.Parallel()
	s := newRun(Config{}, secondPass{}).sessions
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	logOut := func() { s.addEvent(&records.Record{Event: audit.EventRevoked, Time: now, Subject: []byte("alice")}) }
	isLate := func(grant, sid string) bool {
		return s.addIntent(&records.Record{Time: now, Subject: []byte("alice"), Grant: []byte(grant), SID: []byte(sid)}) != nil
	}
	for _, sid := range []string{"first", "second"} {
		logOut()
		isLate("issue", sid)
		now = now.Add(time.Hour)
		if isLate("refresh_token", sid) {
			t.Errorf("the %s session counts as revoked, but began after the logout", sid)
		}
	}
	logOut()
	if !isLate("refresh_token", "first") {
		t.Error("a further logout hides the use of a revoked session")
	}
}

// The records are listed in the order of reading. Only within one chain do their numbers show
// which came first.
func TestLoginIsOrderedOnlyByItsOwnChain(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	type step struct {
		subject, grant string // a logout has no grant
		chain          int
		seq            uint64
		minute         int
	}

	logout, refresh := step{"alice", "", 1, 5, 0}, step{"alice", "refresh_token", 1, 8, 1}

	for name, test := range map[string]struct {
		steps []step
		late  bool
	}{
		"before the logout":    {[]step{{"alice", "issue", 1, 4, 0}, logout, refresh}, true},
		"after the logout":     {[]step{{"alice", "issue", 1, 6, 0}, logout, refresh}, false},
		"beside the logout":    {[]step{{"alice", "issue", 2, 4, 0}, logout, refresh}, false},
		"another user's login": {[]step{{"bob", "issue", 2, 4, 0}, logout, refresh}, true},
		"before the refresh":   {[]step{logout, refresh, {"alice", "issue", 1, 7, 1}}, false},
		"after the refresh":    {[]step{logout, refresh, {"alice", "issue", 1, 9, 1}}, true},
		"beside the refresh":   {[]step{logout, refresh, {"alice", "issue", 2, 9, 1}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRun(Config{Margin: 10 * time.Second}, secondPass{}).sessions
			var token *lateToken
			for _, next := range test.steps {
				r := &records.Record{Time: start.Add(time.Duration(next.minute) * time.Minute), Subject: []byte(next.subject), Chain: next.chain, Seq: next.seq}
				if next.grant == "" {
					r.Event = audit.EventRevoked
					s.addEvent(r)
					continue
				}
				r.Grant, r.SID = []byte(next.grant), []byte("sid")
				token = cmp.Or(token, s.addIntent(r))
			}

			if late := token != nil && !token.excused; late != test.late {
				t.Errorf("got late %t, want %t", late, test.late)
			}
		})
	}
}

func TestOtherUsersLogoutHidesNoRevokedSession(t *testing.T) {
	t.Parallel()
	s := newRun(Config{}, secondPass{}).sessions
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	s.addEvent(&records.Record{Event: audit.EventRevoked, Time: now, Subject: []byte("bob")})
	s.addEvent(&records.Record{Event: audit.EventRevoked, Time: now, SID: []byte("sid")})
	refresh := &records.Record{Time: now.Add(time.Hour), Subject: []byte("alice"), Grant: []byte("refresh_token"), SID: []byte("sid")}
	if s.addIntent(refresh) == nil {
		t.Error("the session does not count as revoked")
	}
}
