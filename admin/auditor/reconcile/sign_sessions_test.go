package reconcile_test

import (
	"testing"
	"time"

	"signet/admin/auditor/reconcile"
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

// A replica with a fast clock dates a login after the session's first refresh.
func TestRefreshBeforeItsLogin(t *testing.T) {
	for skew, want := range map[time.Duration]kinds{time.Second: nil, 11 * time.Second: {reconcile.EndedSession}} {
		worldWith(unhashedLog, func(w *world) {
			w.write("r1", logoutOfAlice)
			w.advance(30 * time.Second)
			w.refresh("s2", "user:alice")
			w.advance(skew)
			login := w.newToken(ring)
			login.Grant, login.SID, login.Subject = "issue", "s2", "user:alice"
			w.issueAll("r2", login)
		}).compare(t).wantKinds(t, skew.String(), want...)
	}
}
