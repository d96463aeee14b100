package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/testutil/expect"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// replicaWithKeys returns a replica that has loaded its keys, but does not run.
func replicaWithKeys(t *testing.T) *service {
	t.Helper()
	fake := vaulttest.New(nil)
	fake.CreateKey("signet-es256", "ecdsa-p256")
	fake.CreateKey("signet-refresh", "hmac")
	vault := httptest.NewServer(fake)
	t.Cleanup(vault.Close)

	logger := slog.New(slog.DiscardHandler)
	cfg := assembleReplica(t, logger, "").cfg
	cfg.Vault.Address = vault.URL
	s := &service{process: newProcess(cfg, "dev", logger)}
	if err := errors.Join(s.openJournal(io.Discard), s.assemble()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.closeJournal(t.Context()) })

	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var login sync.WaitGroup
	defer login.Wait()
	defer stop()
	login.Go(func() { _ = s.vault.Run(ctx) }) // the loads report its failure
	if err := errors.Join(s.load(ctx, "key rings", s.rings.Load), s.load(ctx, "refresh token key", s.macKeys.Load)); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestReadinessWaitsForTheRevocationLog(t *testing.T) {
	t.Parallel()
	const reading, unusable = "reading the revocation log in Vault", "the revocation log in Vault is unusable"
	s := replicaWithKeys(t)
	for name, c := range map[string]struct {
		read, write bool
		fault       error
		want        string
		wantLater   string // once the log needs an operator
	}{
		"only read":         {read: true, want: reading, wantLater: unusable},
		"only written":      {write: true, want: reading, wantLater: unusable},
		"read and written":  {read: true, write: true},
		"Vault is sealed":   {read: true, write: true, fault: vaultapi.ErrSealed, wantLater: unusable},
		"permission denied": {read: true, write: true, fault: vaultapi.ErrPermissionDenied, want: unusable, wantLater: unusable},
	} {
		t.Run(name, func(t *testing.T) {
			vault := vaulttest.New(nil)
			s.revocations = revocationlog.New(revocationlog.Config{Vault: vault, Path: "signet-revocations/data/log"})
			s.wasReady.Store(false)
			reasonAfter := func(read, write bool, fault error) string {
				vault.Fail(func(string, string) error { return fault })
				if read {
					_ = s.revocations.Sync(t.Context(), 1) // the status has the error
				}
				if write {
					_, _ = s.revocations.Append(t.Context(), revocationlog.Change{})
				}
				reason, _, _ := strings.Cut(s.notReady(), ":")
				return reason
			}

			expect.Equal(t, "reason", reasonAfter(c.read, c.write, c.fault), c.want)
			expect.Equal(t, "later reason", reasonAfter(false, true, vaultapi.ErrPermissionDenied), c.wantLater)
		})
	}
}
