package failover_test

import (
	"crypto/rand"
	"log/slog"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/expect"
	"signet/testutil/realtest"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaultapi"
)

// fillLog appends more token revocations than the log holds, as other sites might.
func fillLog(t *testing.T, vault *harness.Vault) {
	t.Helper()
	conn, err := vaultapi.New(vaultapi.Config{
		Address: vault.Addr, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
		Credentials: vaultapi.Token(func() (string, error) { return vault.RootToken, nil }),
	})
	if err != nil {
		t.Fatal(err)
	}
	log := revocationlog.New(revocationlog.Config{Vault: conn, Path: "signet-revocations/data/log", WriteInterval: time.Nanosecond})

	for head := log.Head(); head == nil || head.Lost(revocationlog.Position{}) == 0; {
		entries := make([]revocationlog.Entry, 4096)
		for i := range entries {
			entries[i] = revocationlog.Entry{Kind: "token", Key: "jti:" + rand.Text(), TTL: time.Hour}
		}
		if head, err = log.Append(t.Context(), revocationlog.Change{Entries: entries}); err != nil {
			t.Fatal(err)
		}
	}
}

// The log has its real size here, so the test also shows how long the longest replay takes.
func TestLongFullLog(t *testing.T) {
	realtest.Long(t)
	harness.OnlyOn(t, harness.Process)
	parallelUnlessSoak(t)
	n := newNode(t, "redis")
	servers := newStandalone(n)
	o := singleServer(n)
	o.Times = &longLivedTokens
	s := newLogoutSite(t, o)
	revoked, earlier := s.logIn(t, 0, "revoked"), s.logIn(t, 0, "earlier")
	servers.checkpoint(t, nil)
	harness.Eventually(t, time.Minute, "the logout is acknowledged", func() bool { return s.tryRevoke(t, 0, "session", revoked) })
	awaitReplay := func() {
		t.Helper()
		harness.Eventually(t, 10*time.Minute, "Redis has the log's entries", func() bool { return n.client.DBSize(t.Context()).Val() > 1_040_000 })
	}

	fillLog(t, s.Vault)
	awaitReplay()
	expect.Equal(t, "a session is active where Redis has kept up", s.active(t, 1, earlier), true)

	start := time.Now()
	servers.restore(t, n, 0)
	awaitReplay()
	expect.Equal(t, "the revoked session is active", s.active(t, 1, revoked), false)
	t.Logf("Redis was trusted after %s", time.Since(start).Round(time.Second))
	expect.Equal(t, "a session from before the oldest entry is active", s.active(t, 0, earlier), false)
	expect.Equal(t, "a new session is active", s.active(t, 1, s.logIn(t, 0, "later")), true)
}
