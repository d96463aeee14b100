package vaultinit_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil/pemtest"
)

// TestKeysOfJWTs prepares a Vault for profiles of JWTs with two keys, which do not exist yet. Run must
// create the key okta, and print its public half for the other server. The key github is to be
// imported by an operator. So Run must not create it, and must print the commands that import it.
//
// Two profiles sign with version 2 of the key okta, and each gives it another kid. Run must print a JWK for
// each kid. Run must also print version 3, because the other servers must know it before a profile changes to
// it. Version 1 is not needed any more.
func TestKeysOfJWTs(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public := pemtest.Public(t, key.Public())
	f := newFake()
	// The fake cannot generate keys. So when Run creates the key okta, it gets this one, with three versions.
	f.beforeWrite = func(path string) {
		if path == "transit/keys/okta" {
			version := map[string]any{"public_key": public, "creation_time": "2026-03-01T12:00:00Z"}
			f.stored[path] = map[string]any{"type": "ecdsa-p256", "latest_version": 3, "keys": map[string]any{"1": version, "2": version, "3": version}}
		}
	}
	withJWTs := func(c *vaultinit.Config) {
		c.JWTs = vaultinit.KeysOf([]signer.Profile{
			{Name: "b", Key: "okta", Version: 2, Algorithm: signer.ES256, KID: "b2"},
			{Name: "github", Key: "github", Version: 1, Algorithm: signer.RS256, Imported: true},
			{Name: "c", Key: "okta", Version: 2, Algorithm: signer.ES256, KID: "c2"},
		})
	}
	out := mustRun(t, f, withJWTs)
	for _, want := range []string{
		"made         key            transit/keys/okta", "missing      key            transit/keys/github", "okta, version 2,", public, `"kid":"b2"`, `"kid":"c2"`, "okta, version 3,",
		"| vault transit import transit/keys/github @/dev/stdin type=rsa-2048",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the report lacks %q:\n%s", want, out)
		}
	}
	if strings.Contains(out, "version 1,") {
		t.Errorf("version 1 of okta was printed, which is older than the used one:\n%s", out)
	}
	if slices.Contains(f.writes, "transit/keys/github") {
		t.Errorf("github was made, although it is to be imported: %q", f.writes)
	}
	for role, want := range map[string]int{
		"issuer":  2 * 2, // for each of the two keys a path to read it, and one to sign with it
		"keeper":  0,     // nobody rotates these keys automatically
		"auditor": 2 * 1, // for each of the two keys a path to read it
	} {
		policy := fmt.Sprint(f.stored["sys/policies/acl/signet-"+role]["policy"])
		if n := strings.Count(policy, "/okta\"") + strings.Count(policy, "/github\""); n != want {
			t.Errorf("the policy of the %s has %d paths of these keys, want %d:\n%s", role, n, want, policy)
		}
	}

	// Vault has generated the key github itself, and would not import another one into it.
	f.stored["transit/keys/github"] = map[string]any{"type": "rsa-2048", "latest_version": 1}
	if _, err := run(t, f, withJWTs); err == nil || !strings.Contains(err.Error(), "transit/keys/github was made by Vault") {
		t.Error(err)
	}
}
