//go:build go1.27

package keycache

import (
	"log/slog"
	"path/filepath"
	"testing"

	"signet/signer"
	"signet/signer/signertest"
	"signet/vaultkeys"
)

// The file holds every key, and a replica that starts from it serves both documents.
func TestCachesMLDSAKeys(t *testing.T) {
	fake := signertest.New(signertest.Ring{Name: "pq", Algorithm: signer.MLDSA87}, signertest.Ring{Name: "es"})
	rings := vaultkeys.NewRings(vaultkeys.RingsConfig{})
	want, err := rings.Render([]signer.Key{fake.Key("pq", 1), fake.Key("es", 1)})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "jwks.json")
	if err := write(path, want); err != nil {
		t.Fatal(err)
	}
	got := Open(Config{Path: path, Rings: rings, Logger: slog.New(slog.DiscardHandler)}).KeySet()
	if len(got.Keys) != 2 || got.ETag != want.ETag {
		t.Errorf("got complete JWKS %.200s, want both keys", got.Body)
	}
	if keys := got.Standard().Keys; len(keys) != 1 || keys[0].Algorithm != signer.ES256 {
		t.Errorf("got standard JWKS %.200s, want only the ES256 key", got.Standard().Body)
	}
}
