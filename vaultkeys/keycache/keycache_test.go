package keycache

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/signer"
	"signet/testutil"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
)

func newPublicKey(t *testing.T) signer.Key {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	kid, err := vaultkeys.Thumbprint(private.Public())
	if err != nil {
		t.Fatal(err)
	}
	return signer.Key{KID: kid, Algorithm: signer.ES256, Public: private.Public()}
}

// Writing the cache truncates the timestamp to seconds and omits the former issuer's keys,
// which have no ring. The file must start with the "keys" member, because that prefix
// distinguishes a cache from an unrelated file.
func TestRoundTrip(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jwks.json")
	readAt := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	key := newPublicKey(t)
	ringKey := key
	ringKey.Ring = "es"
	formerKey := newPublicKey(t)
	written := vaultkeys.KeySet{Keys: []signer.Key{ringKey, formerKey}, ReadAt: readAt.Add(time.Millisecond)}
	if err := write(path, written); err != nil {
		t.Fatal(err)
	}
	cached, err := read(path)
	if err != nil {
		t.Fatal(err)
	}
	if len(cached.keys) != 1 || cached.keys[0].KID != key.KID {
		t.Errorf("keys = %+v, want %s", cached.keys, key.KID)
	}
	if !cached.readAt.Equal(readAt) {
		t.Errorf("readAt = %s, want %s", cached.readAt, readAt)
	}
	if text := testutil.ReadFile(t, path); !strings.HasPrefix(string(text), `{"keys":[{`) {
		t.Errorf("the file does not begin with the keys: %s", text)
	}
}

// stubRevocationList is a placeholder revocation list. TestCache never calls its methods.
type stubRevocationList struct{ vaultkeys.RevocationList }

func TestCache(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jwks.json")
	var jwks, kids [2]string
	for i := range jwks {
		key := newPublicKey(t)
		jwk, err := vaultkeys.MarshalJWK(key)
		if err != nil {
			t.Fatal(err)
		}
		jwks[i], kids[i] = string(jwk), key.KID
	}

	setOf := func(jwks ...string) string { return `{"keys":[` + strings.Join(jwks, ",") + `]}` }
	bothKeys := setOf(jwks[:]...)
	bothKeysWithAge := func(age time.Duration) string {
		readAt := time.Now().Add(-age).UTC().Format(time.RFC3339)
		return strings.TrimSuffix(bothKeys, "}") + `,"read_at":"` + readAt + `"}`
	}

	for name, c := range map[string]struct {
		file         string
		revoked      []string
		want         string // the published JWKS, if any
		wantOutdated bool
		wantCorrupt  bool // the file is logged as unusable
	}{
		"read an hour ago":           {file: bothKeysWithAge(time.Hour), want: bothKeys},
		"read two days ago":          {file: bothKeysWithAge(48 * time.Hour), want: bothKeys, wantOutdated: true},
		"no timestamp":               {file: bothKeys, want: bothKeys, wantOutdated: true},
		"one of two keys is revoked": {file: bothKeysWithAge(time.Hour), revoked: kids[:1], want: setOf(jwks[1])},
		"all keys are revoked":       {file: setOf(jwks[0]), revoked: kids[:]},
		"truncated":                  {file: setOf(jwks[0])[:40], wantCorrupt: true},
		"empty":                      {file: "", wantCorrupt: true},
		"JWK without key material":   {file: setOf(`{"kty":"EC","kid":"x"}`), wantCorrupt: true},
		"mismatched kid":             {file: setOf(strings.Replace(jwks[0], kids[0], kids[1], 1)), wantCorrupt: true},
	} {
		testutil.WriteFile(t, path, c.file)
		rings := vaultkeys.NewRings(vaultkeys.RingsConfig{
			RevokedKIDs: c.revoked,
			Revoked:     stubRevocationList{},
			Rings: []vaultkeys.RingConfig{{
				Name: "es", Algorithm: signer.ES256, Policy: lifecycle.Policy{PublishDelay: 24 * time.Hour, MaxTTL: time.Hour},
			}},
		})

		const maxAge = 10 * time.Second
		var log strings.Builder
		cache := Open(Config{Path: path, MaxAge: maxAge, Rings: rings, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		got := cache.KeySet()

		if string(got.Body) != c.want || got.Loaded != (c.want != "") {
			t.Errorf("%s: published %q, want %q (loaded: %v)", name, got.Body, c.want, got.Loaded)
		}
		if got.Outdated != c.wantOutdated {
			t.Errorf("%s: Outdated = %v, want %v", name, got.Outdated, c.wantOutdated)
		}
		if got.Loaded && (got.MaxAge != maxAge || len(got.ETag) < 10) {
			t.Errorf("%s: got MaxAge %s, want %s; ETag = %s", name, got.MaxAge, maxAge, got.ETag)
		}
		if corrupt := strings.Contains(log.String(), "is unusable"); corrupt != c.wantCorrupt {
			t.Errorf("%s: logged as unusable = %v, want %v: %s", name, corrupt, c.wantCorrupt, log.String())
		}
	}
}
