package jws

import (
	"crypto/rsa"
	"errors"
	"math/big"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/testutil"
)

func TestParseKeysNamesWrongFormat(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]error{
		testutil.UTF16(`{"kty": "EC", "d": "x"}`):                      errPrivate,
		"# keys\n" + testutil.UTF16("-----BEGIN PRIVATE KEY-----")[2:]: errPrivate,
		testutil.UTF16("# keys\n") + "-----BEGIN PRIVATE KEY-----":     errPrivate,
		"ssh-ed25519 AAAA":                      errSSH,
		`{"issuer": "https://idp.example.com"}`: errNotKeys,
		"-----BEGIN RSA PUBLIC KEY-----\nAAAA\n-----END RSA PUBLIC KEY-----\n": errUnusableKey,
	} {
		if _, err := ParseKeys([]byte(text)); !errors.Is(err, want) {
			t.Errorf("ParseKeys(%q): got %v, want %v", text, err, want)
		}
	}
}

func TestIncompleteRSAKey(t *testing.T) {
	t.Parallel()
	noExponent := &rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), 2047)}
	if err := (keyParser{}).checkUsable(&jose.JSONWebKey{Key: noExponent}); !errors.Is(err, errUnusableKey) {
		t.Errorf("without an exponent: got %v, want %v", err, errUnusableKey)
	}
	if _, err := SignatureSize("RS256", &rsa.PublicKey{E: 65537}); err == nil || !strings.Contains(err.Error(), "public key") {
		t.Errorf("without a modulus: got %v, want an error about the public key", err)
	}
}
