package jwkscopy_test

import (
	"crypto/ed25519"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/admin/jwkscopy"
	"signet/signer"
	"signet/testutil"
)

// The first key for each algorithm is the signing key, so sorting must keep it first.
func TestKeysOrder(t *testing.T) {
	t.Parallel()
	jwks := []jose.JSONWebKey{{KeyID: "rs", Algorithm: "RS256"}, {KeyID: "z", Algorithm: "ES256"}, {KeyID: "a", Algorithm: "ES256"}}
	var kids []string
	for _, k := range jwkscopy.Keys(jwks) {
		kids = append(kids, k.KID)
	}
	if want := []string{"z", "a", "rs"}; !slices.Equal(kids, want) {
		t.Errorf("got %v, want %v", kids, want)
	}
}

// If the JWKS cannot be written, the discovery document must not be written either, because
// it would advertise keys that are not available.
func TestCannotWriteJWKS(t *testing.T) {
	t.Parallel()
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "jwks.json", "subdir"), 0o700); err != nil {
		t.Fatal(err)
	}
	keys := []signer.Key{{KID: "ed", Algorithm: signer.EdDSA, Public: public}}
	if _, _, err := jwkscopy.Write(dir, jwkscopy.Documents{Issuer: "https://tokens.example.com", Standard: keys, Complete: keys}); err == nil {
		t.Error("Write succeeded, want an error")
	}
	if _, err := os.Stat(filepath.Join(dir, "openid-configuration")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Stat of the discovery document returned %v, want fs.ErrNotExist", err)
	}
}

func TestWriteReportsUnusableDiscoveryDocument(t *testing.T) {
	t.Parallel()
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	keys := []signer.Key{{KID: "ed", Algorithm: signer.EdDSA, Public: public}}
	for _, tt := range []struct{ name, discovery, subdir, want string }{
		{name: "corrupt", discovery: "<html>", want: "openid-configuration: invalid character"},
		{name: "no issuer", discovery: "{}", want: "openid-configuration has no issuer"},
		{name: "directory is a file", subdir: "jwks.json", want: "not a directory"},
	} {
		dir := t.TempDir()
		testutil.WriteFile(t, filepath.Join(dir, "jwks.json"), "{}")
		testutil.WriteFile(t, filepath.Join(dir, "openid-configuration"), tt.discovery)
		_, _, err := jwkscopy.Write(filepath.Join(dir, tt.subdir), jwkscopy.Documents{Issuer: "https://tokens.example.com", Standard: keys, Complete: keys})
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want an error that contains %q", tt.name, err, tt.want)
		}
		if got := string(testutil.ReadFile(t, filepath.Join(dir, "jwks.json"))); got != "{}" {
			t.Errorf("%s: the JWKS was replaced with %s", tt.name, got)
		}
	}
}
