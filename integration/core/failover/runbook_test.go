package failover_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/schematest"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// TestLongRestoreRedisRunbook follows "Restore Redis" in docs/recovery.md with two replicas.
func TestLongRestoreRedisRunbook(t *testing.T) {
	realtest.Long(t)
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	parallelUnlessSoak(t)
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
	wantActive := func(want bool, logins ...[]login) {
		t.Helper()
		for _, l := range slices.Concat(logins...) {
			if s.active(t, 0, l) != want || s.active(t, 1, l) != want {
				t.Fatalf("the token of %s: want active = %v at both replicas", l.user, want)
			}
		}
	}

	remembered, forgotten := s.newLogins(t, len(revocationKinds)), s.newLogins(t, len(revocationKinds))
	byCommand, whileEmpty, kept := s.newLogins(t, 2), s.newLogins(t, 1), s.newLogins(t, 1)[0]
	since := time.Now().UTC().Format(time.RFC3339)
	must(t, n.client.Save(t.Context()))
	revoke(0, remembered)
	revoke(1, forgotten)
	s.Restart(t, s.Signet(1))
	operator.Run(t, "sessions", "revoke", "--config", s.Config(0), "--yes", "--sid="+byCommand[0].sid).Want(t, 0)
	operator.Run(t, "sessions", "revoke", "--config", s.Config(0), "--yes", "--subject=idp:"+byCommand[1].user).Want(t, 0)
	for range 4 { // more than a failover can explain
		kept.refresh = s.Signet(0).Refresh(t, s.portal, kept.refresh).Want(t, http.StatusOK).String(t, "refresh_token")
	}
	n.child.Kill()
	n.start(t, "--dbfilename", "missing.rdb")
	revoke(1, whileEmpty)
	revoke(1, whileEmpty)

	// Steps 1 to 3: without traffic, restore Redis and let the replicas repeat their revocations.
	n.child.Kill()
	n.start(t)
	harness.Eventually(t, time.Minute, "the replicas have repeated their revocations", func() bool {
		return !s.active(t, 0, remembered[0]) && !s.active(t, 1, whileEmpty[0]) && s.allConfirmed(t)
	})
	wantActive(false, remembered, whileEmpty)
	wantActive(true, forgotten, byCommand)

	// Step 4: restart the replicas.
	until := time.Now().Add(7 * 24 * time.Hour).UTC().Format(time.RFC3339)
	for i := range 2 {
		testutil.WriteFile(t, s.Config(i), fmt.Sprintf("%srefresh: {accept_rollback_until: %q}\n", testutil.ReadFile(t, s.Config(i)), until))
		s.Restart(t, s.Signet(i))
	}

	// Step 5: repeat the other revocations.
	var args []string
	command := doctest.Read(t, "docs/recovery.md").Section(t, "Repeat revocations").BlockWith(t, "--from-records", "BACKUP_TIME", since)
	for _, word := range strings.Fields(command)[1:] {
		if word == "records/*" {
			args = append(args, files...)
		} else {
			args = append(args, word)
		}
	}
	args = append(args, "--config", s.Config(0), "--yes")
	if out := operator.Run(t, args...).Want(t, 0).Output(); strings.Contains(out, "warning:") {
		t.Errorf("the command warns although the procedure was followed:\n%s", out)
	}

	// Step 6: reopen. Running the command again must not end the new logins.
	revoked := slices.Concat(remembered, forgotten, byCommand, whileEmpty)
	wantActive(false, revoked)
	later := []login{kept}
	for _, l := range revoked {
		later = append(later, s.logIn(t, 0, l.user))
	}
	operator.Run(t, args...).Want(t, 0)
	for _, l := range later {
		s.Signet(1).Refresh(t, s.portal, l.refresh).Want(t, http.StatusOK)
	}

	s.Signet(0).Stop(t)
	s.Signet(1).Stop(t)
	var records []byte
	args = []string{"audit", "reconcile", "--config", s.Config(0), "--vault-log", s.Vault.AuditLog(t)}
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
