package refresh_test

import (
	"errors"
	"testing"

	"signet/redisconn"
)

// A retry would find only the tombstone, so the first call must report the session.
func TestUnacknowledgedLogoutReportsSessions(t *testing.T) {
	t.Parallel()
	f := newLossFixture(t, 1)
	session := f.createTarget()
	revoked, err := f.store.RevokeLogin(f.ctx(), loginName, session.signedAt)
	if !errors.Is(err, redisconn.ErrNotReplicated) || len(revoked) != 1 || revoked[0].SID != session.sid {
		t.Errorf("got %+v, %v, want session %s and ErrNotReplicated", revoked, err, session.sid)
	}
}
