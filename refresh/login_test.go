package refresh_test

import (
	"errors"
	"testing"

	"signet/redisconn"
	"signet/testutil/expect"
)

// A retry would find only the tombstone, so the first call must report the session.
func TestUnacknowledgedLogoutReportsSessions(t *testing.T) {
	t.Parallel()
	f := newLossFixture(t, 1)
	session := f.createTarget()
	revoked, err := f.store.RevokeLogin(f.ctx(), loginName, session.signedAt)
	if !errors.Is(err, redisconn.ErrNotReplicated) {
		t.Errorf("got error %v, want ErrNotReplicated", err)
	}
	if len(revoked) != 1 {
		t.Fatalf("revoked %d sessions, want 1", len(revoked))
	}
	expect.Equal(t, "revoked SID", revoked[0].SID, session.sid)
}
