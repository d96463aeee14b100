package vaultkeys_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/sharedtest"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

func newLog(vault transit.ReadWriter) *revocationlog.Log {
	return revocationlog.New(revocationlog.Config{Vault: vault, Path: "signet-revocations/data/log", WriteInterval: time.Nanosecond})
}

func withLog(c *vaultkeys.RingsConfig) { c.Log = newLog(c.Vault) }

func TestLoggedKIDIsRevokedWithoutRedis(t *testing.T) {
	t.Parallel()
	list := sharedtest.New(nil).Revoked
	list.Fail(errListUnreachable)
	f := newFixture(t, func(c *vaultkeys.RingsConfig) { c.Revoked, c.Log = list, newLog(c.Vault) })
	kid := esKID(t, f, 1)
	f.vault.Rotate("es")
	if err := newLog(f.vault).AppendKIDs(t.Context(), []string{kid}); err != nil {
		t.Fatal(err)
	}

	f.load(t)
	expect.Equal(t, "the revoked key is published", slices.Contains(f.kids(t), kid), false)
	expect.Equal(t, "signing version", f.signingKey(t, "es").Version, 2)

	list.Fail(nil)
	f.load(t)
	repaired, err := list.RevokedKIDs(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "kids in Redis", repaired, []string{kid})
}

func TestLoadWaitsOnlyForUsableLog(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ err, want error }{
		"unavailable":        {vaultapi.ErrUnavailable, signer.ErrUnavailable},
		"before vault init":  {vaultapi.ErrPermissionDenied, nil},
		"without the engine": {vaultapi.ErrNotMounted, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, withLog)
			f.vault.Fail(func(_, path string) error {
				if strings.Contains(path, "-revocations/") {
					return c.err
				}
				return nil
			})
			if err := f.rings.Load(t.Context()); !errors.Is(err, c.want) {
				t.Errorf("Load: got %v, want %v", err, c.want)
			}
		})
	}
}

func TestReplicaRepairsLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		list := sharedtest.New(nil).Revoked
		f := newFixture(t, func(c *vaultkeys.RingsConfig) { c.Revoked, c.Log = list, newLog(c.Vault) })
		f.load(t)
		go func() { _ = f.rings.Run(t.Context()) }()

		kid := esKID(t, f, 1)
		list.Add(kid)
		time.Sleep(2 * refreshInterval)

		head, err := newLog(f.vault).Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "kids in the log", head.KIDs(), []string{kid})
	})
}

func TestFirstLoadCopiesLoggedKIDToRedis(t *testing.T) {
	t.Parallel()
	list := sharedtest.New(nil).Revoked
	f := newFixture(t, func(c *vaultkeys.RingsConfig) { c.Revoked, c.Log = list, newLog(c.Vault) })
	kid := esKID(t, f, 1)
	if err := newLog(f.vault).AppendKIDs(t.Context(), []string{kid}); err != nil {
		t.Fatal(err)
	}

	f.load(t)

	listed, err := list.RevokedKIDs(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "kids in Redis", listed, []string{kid})
}

func TestLogThatRejectsWritesDoesNotStopSigning(t *testing.T) {
	t.Parallel()
	f := newFixture(t, withLog)
	kid := esKID(t, f, 1)
	if err := newLog(f.vault).AppendKIDs(t.Context(), []string{kid}); err != nil {
		t.Fatal(err)
	}
	f.vault.Rotate("es")
	f.vault.Fail(func(op, path string) error {
		if op == "write" && strings.Contains(path, "-revocations/") {
			return vaultapi.ErrUnavailable
		}
		return nil
	})

	f.load(t)

	expect.Equal(t, "published kids", f.kids(t), []string{esKID(t, f, 2)})
}
