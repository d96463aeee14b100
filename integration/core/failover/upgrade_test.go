package failover_test

import (
	"testing"

	"signet/integration/harness"
	"signet/testutil/realtest"
	"signet/vaultkeys/revocationlog"
)

// Each step of a rolling upgrade and of its rollback revokes more logins, and then takes Redis back
// to before all revocations. The operator does nothing but restart the replicas.
func TestLongRevocationsOutlastUpgradeAndRollback(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	previous, current := harness.PreviousBinary(t), harness.SignetBinary(t)
	steps := []struct {
		name    string
		replica int
		binary  string // empty if no replica restarts
		logouts int
		buckets bool // the head must list some afterward
	}{
		{name: "before the upgrade", logouts: 16},
		{name: "during the upgrade", replica: 0, binary: current, logouts: 32},
		{name: "after the upgrade", replica: 1, binary: current, logouts: revocationlog.DefaultSegmentSize + 16, buckets: true},
		{name: "during the rollback", replica: 0, binary: previous, logouts: 48},
		{name: "after the rollback", replica: 1, binary: previous, logouts: 16},
	}

	n := newNode(t, "redis")
	servers, o := newStandalone(n), singleServer(n)
	o.Binary, o.Times = previous, &longLivedTokens
	s := newLogoutSite(t, o)
	valid := s.newLogins(t, 4)
	var logins []login
	for _, step := range steps {
		logins = append(logins, s.newLogins(t, step.logouts)...)
	}
	servers.checkpoint(t, nil)

	revoked := 0
	for _, step := range steps {
		if step.binary != "" {
			s.Binary = step.binary
			s.Restart(t, s.Signet(step.replica))
		}
		s.revokeAll(t, logins[revoked:revoked+step.logouts])
		revoked += step.logouts
		if step.buckets && s.readHead(t)["buckets"] == nil {
			t.Fatalf("%s: the log has no buckets", step.name)
		}

		servers.restore(t, n, 0)
		when := step.name + ", with a restored Redis"
		s.wantActive(t, when, false, logins[:revoked])
		s.wantActive(t, when, true, valid)
	}
	s.wantRefreshes(t, true, valid)
}
