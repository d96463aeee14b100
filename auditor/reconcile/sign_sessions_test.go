package reconcile_test

import (
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
)

// A logout is dated after a login on r1. It may still have come first, if another clock dated it.
func TestLoginNearLogout(t *testing.T) {
	ended := kinds{reconcile.EndedSession}

	for name, test := range map[string]struct {
		logoutsOn []string
		after     time.Duration
		want      kinds
	}{
		"another replica":            {logoutsOn: []string{"r2"}, after: 9 * time.Second},
		"beyond the margin":          {logoutsOn: []string{"r2"}, after: 11 * time.Second, want: ended},
		"the same replica":           {logoutsOn: []string{"r1"}, after: time.Second, want: ended},
		"the same, and then another": {logoutsOn: []string{"r1", "r2"}, after: time.Second, want: ended},
		"within, and then beyond":    {logoutsOn: []string{"r2", "r2"}, after: 6 * time.Second, want: ended},
	} {
		t.Run(name, func(t *testing.T) {
			worldWith(unhashedLog, func(w *world) {
				w.issueForSession("issue", "s2", "user:alice")
				for _, replica := range test.logoutsOn {
					w.advance(test.after)
					w.write(replica, logoutOfAlice)
				}
				w.advance(30 * time.Second)
				w.refresh("s2", "user:alice")
			}).compare(t).wantKinds(t, name, test.want...)
		})
	}
}

// A replica with a fast clock dates a login after the session's first refresh, which is on r1.
func TestRefreshBeforeItsLogin(t *testing.T) {
	ended := kinds{reconcile.EndedSession}

	for name, test := range map[string]struct {
		logout  audit.Record
		loginOn string
		after   time.Duration
		want    kinds
	}{
		"another replica":              {logout: logoutOfAlice, loginOn: "r2", after: time.Second},
		"beyond the margin":            {logout: logoutOfAlice, loginOn: "r2", after: 11 * time.Second, want: ended},
		"the same replica":             {logout: logoutOfAlice, loginOn: "r1", after: time.Second, want: ended},
		"the logout names the session": {logout: audit.Record{Event: audit.EventRevoked, SID: "s2"}, loginOn: "r2", after: time.Second, want: ended},
	} {
		t.Run(name, func(t *testing.T) {
			var refresh audit.Record
			got := worldWith(unhashedLog, func(w *world) {
				w.write("r1", test.logout)
				w.advance(30 * time.Second)
				refresh = w.refresh("s2", "user:alice")
				w.advance(test.after)
				w.issueOn(test.loginOn, "issue", "s2", "user:alice")
			}).compare(t)

			got.wantKinds(t, name, test.want...)
			if len(got.findings) > 0 && got.findings[0].JTI != refresh.JTI {
				t.Errorf("got a finding for %s, want the refresh %s", got.findings[0].JTI, refresh.JTI)
			}
		})
	}
}

// issueOn is like issueForSession for any replica.
func (w *world) issueOn(replica, grant, sid, subject string) {
	token := w.newToken(ring)
	token.Grant, token.SID, token.Subject = grant, sid, subject
	w.issueAll(replica, token)
}

// A command's record of a revocation can arrive after its day has been reconciled.
func TestRevokedSessionOnThePreviousDay(t *testing.T) {
	n := newNight()
	n.write("r1", logoutOfAlice)
	var last audit.Record
	for range 2 {
		n.advance(time.Minute)
		last = n.refresh("s1", "user:alice")
		n.advance(20 * time.Hour)
	}
	n.tick()
	cfg := n.config()
	cfg.Since = n.now.Add(-time.Second)
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "the period")
	if earlier := got.summary.OutOfPeriod; len(earlier) != 1 || earlier[0].JTI != last.JTI {
		t.Errorf("got %v before the period, want the token %s", earlier, last.JTI)
	}
}

// After a change of algorithm, the auditor's configuration lacks the ring that signed the login.
func TestLoginUnderRemovedRing(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) {
		w.write("r1", logoutOfAlice)
		w.advance(20 * time.Second)
		login := w.newToken("removed")
		login.Grant, login.SID = "issue", "s2"
		w.issueAll("r1", login)
		w.advance(20 * time.Second)
		w.refresh("s2", "user:alice")
	})
	w.compare(t).wantKinds(t, "an earlier period")
	w.compareNow(t).wantKinds(t, "only the unknown ring", reconcile.NotEvaluated)
}
