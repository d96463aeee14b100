package server

import (
	"context"
	"crypto/ed25519"
	"log/slog"
	"os"
	"testing"
	"time"

	"signet/redis/redisstate"
	"signet/signer"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/keycache"
)

// cacheKey gives s a keys.cache_file with a new key, and returns the key's kid.
func cacheKey(t *testing.T, s *service) string {
	t.Helper()
	public := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public()
	kid, err := vaultkeys.Thumbprint(public)
	if err != nil {
		t.Fatal(err)
	}
	jwks, _, err := vaultkeys.MarshalJWKS([]signer.Key{{KID: kid, Algorithm: signer.EdDSA, Public: public}})
	if err != nil {
		t.Fatal(err)
	}

	s.cache = keycache.Open(keycache.Config{Path: testutil.TempFile(t, "cache.json", string(jwks)), Rings: s.rings, Logger: s.logger})
	return kid
}

func TestReplicaReportsItsClientsWithoutVault(t *testing.T) {
	t.Parallel()
	s := assembleReplica(t, slog.New(slog.DiscardHandler), "")
	cachedKID := cacheKey(t, s)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.runReports(ctx) }()
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()

	testutil.WriteFile(t, s.cfg.Clients.File, "clients: [{id: orders, grants: [issue], audiences: [api], subjects: ['user:*']}]\n")
	if err := s.registry.Reload(); err != nil {
		t.Fatal(err)
	}

	var reports []redisstate.Report
	testutil.PollUntil(t, time.Minute, "the client is reported", func() bool {
		reports, _, _ = s.shared.Replicas.Read(ctx)
		return len(reports) == 1 && len(reports[0].Clients) == 1
	})
	got := reports[0]
	expect.Equal(t, "name", got.Name, s.cfg.Audit.Replica)
	expect.Equal(t, "process", got.PID, os.Getpid())
	expect.Equal(t, "version", got.Version, "dev")
	expect.Equal(t, "issuer", got.Issuer, s.cfg.Issuer)
	expect.Equal(t, "patterns", got.Roster["orders"].Patterns, []string{"user:*"})
	expect.Equal(t, "MAC key", got.MACKey, "signet-refresh")
	expect.Equal(t, "rings", got.Rings, map[string][]string{"signet-es256": {}})
	expect.Equal(t, "JWKS", got.JWKS, []string{cachedKID})
}
