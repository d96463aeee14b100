package failover_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"signet/audit"
	"signet/audit/schematest"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

// TestLongRestoreRedis restores a backup without any preparation, after both replicas have
// restarted. The audit must find nothing, and each revocation must have one record.
func TestLongRestoreRedis(t *testing.T) {
	realtest.Long(t)
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	t.Parallel()
	n := newNode(t, "redis")
	options := singleServer(n)
	options.Audit, options.RetryOn503 = true, true
	s := newLogoutSite(t, options)
	operator := harness.Command{VaultToken: s.Vault.RootToken}
	files := append(s.AllRecords(), s.Records(0)+audit.CommandsSuffix)
	revoke := func(replica int, logins []login) {
		t.Helper()
		for i, l := range logins {
			if !s.tryRevoke(t, replica, revocationKinds[i], l) {
				t.Fatalf("revoking by %s failed", revocationKinds[i])
			}
		}
	}

	first, second := s.newLogins(t, len(revocationKinds)), s.newLogins(t, len(revocationKinds))
	byCommand, whileEmpty, kept := s.newLogins(t, 2), s.newLogins(t, 1), s.newLogins(t, 1)[0]
	must(t, n.client.Save(t.Context()))
	revoke(0, first)
	revoke(1, second)
	operator.Run(t, "sessions", "revoke", "--config", s.Config(0), "--yes", "--sid="+byCommand[0].sid).Want(t, 0)
	operator.Run(t, "sessions", "revoke", "--config", s.Config(0), "--yes", "--subject=idp:"+byCommand[1].user).Want(t, 0)
	for range 4 { // the backup lacks these refreshes
		kept.refresh = s.Signet(0).Refresh(t, s.portal, kept.refresh).Want(t, http.StatusOK).String(t, "refresh_token")
	}
	n.child.Kill()
	n.start(t, "--dbfilename", "missing.rdb")
	revoke(1, whileEmpty)
	revoke(1, whileEmpty)

	s.Restart(t, s.Signet(0))
	s.Restart(t, s.Signet(1))
	n.child.Kill()
	n.start(t)

	revoked := slices.Concat(first, second, byCommand, whileEmpty)
	s.wantActive(t, "after the restore", false, revoked)
	later := []login{kept}
	for _, l := range revoked {
		later = append(later, s.logIn(t, 0, l.user))
	}
	for _, l := range later {
		s.Signet(1).Refresh(t, s.portal, l.refresh).Want(t, http.StatusOK)
	}

	s.Signet(0).Stop(t)
	s.Signet(1).Stop(t)
	var records []byte
	args := []string{"audit", "reconcile", "--config", s.Config(0), "--vault-log", s.Vault.AuditLog(t)}
	for _, file := range files {
		records = append(records, testutil.ReadFile(t, file)...)
		args = append(args, "--records", file)
	}
	schematest.Check(t, records)
	confirmed := 0
	for line := range bytes.Lines(records) {
		var r audit.Record
		if err := json.Unmarshal(line, &r); err != nil {
			t.Fatal(err)
		}
		if r.Event == audit.EventRevoked && r.Reason == "" {
			confirmed++
		}
	}
	if want := len(revoked) - len(byCommand) + len(whileEmpty); confirmed != want {
		t.Errorf("got %d revocation records, want one for each of the %d requests", confirmed, want)
	}
	operator.Run(t, args...).Want(t, 0)
}
