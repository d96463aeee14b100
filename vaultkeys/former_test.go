package vaultkeys_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
)

// Some verifiers try only the first and the last key of each algorithm. The former issuer's
// keys must therefore come after Signet's first key and, if Signet has two keys, before its
// second.
//
// The list of former keys also includes one of Signet's own keys, as if the JWKS file had
// been saved from Signet. That key must be published only once, and Run must fail because
// of it. Former keys must expire even if the rings are not reloaded.
func TestFormerIssuer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil, ring("es", signer.ES256), ring("rs", signer.RS256))
	f.load(t)
	ownKIDs := f.kids(t)
	key := func(kid string, alg signer.Algorithm, keyName string) signer.Key {
		return signer.Key{KID: kid, Algorithm: alg, Public: f.vault.Public(keyName, 1)}
	}
	former := vaultkeys.FormerIssuer{Until: f.Now().Add(time.Minute), Keys: []signer.Key{
		key("former-rs", signer.RS256, "rs"), key("former-es", signer.ES256, "es"),
		key("former-ps", signer.PS256, "rs"), key("", signer.RS256, "rs"),
		key("revoked", signer.RS256, "rs"),
		key(ownKIDs[0], signer.ES256, "es"),
	}}
	f = newReplica(f.Clock, f.vault, func(c *vaultkeys.RingsConfig) {
		c.Former = former
		c.RevokedKIDs = []string{"revoked"}
	}, []vaultkeys.RingConfig{ring("es", signer.ES256), ring("rs", signer.RS256)})
	f.load(t)
	if got, want := f.kids(t), []string{ownKIDs[0], "former-es", ownKIDs[1], "former-rs", "", "former-ps"}; !slices.Equal(got, want) {
		t.Errorf("one key per ring: kids = %q, want %q", got, want)
	}
	if got, want := f.rings.Algorithms(), []signer.Algorithm{signer.ES256, signer.RS256, signer.PS256}; !slices.Equal(got, want) {
		t.Errorf("Algorithms() = %q, want %q", got, want)
	}

	f.vault.Rotate("es")
	f.load(t)
	rotated := f.kids(t)
	if len(rotated) != 7 {
		t.Fatalf("kids after a rotation = %q, want 7", rotated)
	}
	expect.Equal(t, "first two kids after a rotation", rotated[:2], []string{ownKIDs[0], "former-es"})
	if !signer.IsKID(rotated[2]) {
		t.Errorf("third kid after a rotation = %q, want one of Signet's", rotated[2])
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := f.rings.Run(ctx); err == nil || !strings.Contains(err.Error(), ownKIDs[0]) {
		t.Errorf("Run() = %v, want an error that names Signet's own key %s", err, ownKIDs[0])
	}

	f.Advance(time.Minute)
	if got := f.kids(t); len(got) != 3 || slices.Contains(got, "former-es") {
		t.Errorf("after expiry: kids = %q, want only Signet's own keys", got)
	}
	if got := f.rings.Algorithms(); len(got) != 2 {
		t.Errorf("after expiry: Algorithms() = %q, want 2 algorithms", got)
	}
}
