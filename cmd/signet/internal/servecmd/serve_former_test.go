package servecmd

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/go-jose/go-jose/v4"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/vaultkeys"
)

// TestFormerIssuer checks that a replica publishes the key of a former issuer (the service
// that Signet replaced), with its certificate thumbprints, alongside Signet's own key. The
// replica must also write a record of the published keys.
//
// The test then uses the published JWKS as the former issuer's key file, as if an operator
// had downloaded the file after pointing the issuer's address at Signet. Each key must
// still be published exactly once, even while Vault is sealed. The replica must stop once it
// sees that the file contains Signet's own key, unless that key is revoked.
func TestFormerIssuer(t *testing.T) {
	t.Parallel()
	_, formerKey := clitest.NewJWKs(t)
	formerKey.KeyID = "2021 key"
	formerKey.CertificateThumbprintSHA1 = []byte("20 bytes of a SHA-1.")
	formerKey.CertificateThumbprintSHA256 = []byte("and these are 32 of a SHA-256...")
	file, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{formerKey}})
	if err != nil {
		t.Fatal(err)
	}
	fake, vault := clitest.FakeTransit(t)
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	files["former.json"] = string(file)
	files["signet.yaml"] += fmt.Sprintf("keys: {refresh_interval: 100ms, cache_file: cache.json, former: {file: former.json, until: %s}}\n",
		time.Now().Add(time.Hour).Format(time.RFC3339)) + "audit: {file: records}\n"
	path := clitest.WriteConfig(t, files)
	dir := filepath.Dir(path)

	r := startServe(t, path, secret)
	kids, mirroredJWKS := mirrorJWKS(t, r)
	if len(kids) != 2 || kids[1] != formerKey.KeyID {
		t.Fatalf("got kids %q, want Signet's own and %q", kids, formerKey.KeyID)
	}
	clitest.WantContains(t, mirroredJWKS, `"x5t":"MjAgYnl0ZXMgb2YgYSBTSEEtMS4"`, `"x5t#S256":"YW5kIHRoZXNlIGFyZSAzMiBvZiBhIFNIQS0yNTYuLi4"`)
	metadata := r.get("http://" + r.public + "/.well-known/openid-configuration")
	clitest.WantContains(t, metadata, `"id_token_signing_alg_values_supported":["ES256","RS256"]`)
	r.waitUntil("the keys are in keys.cache_file", func() bool {
		text, err := os.ReadFile(filepath.Join(dir, "cache.json"))
		return err == nil && strings.Contains(string(text), kids[0]) && !strings.Contains(string(text), formerKey.KeyID)
	})
	thumbprint, err := vaultkeys.Thumbprint(formerKey.Key)
	if err != nil {
		t.Fatal(err)
	}
	wantRecord := fmt.Sprintf(`"event":"jwks","kids":[%q],"former":[%q]`, kids[0], thumbprint)
	r.waitUntil("the published keys are recorded", func() bool {
		return strings.Contains(string(testutil.ReadFile(t, filepath.Join(dir, "records"))), wantRecord)
	})
	r.stop()
	r.exitCode()

	fake.Seal(true)
	testutil.WriteFile(t, filepath.Join(dir, "former.json"), mirroredJWKS)
	r = startServe(t, path, secret)
	if got, _ := mirrorJWKS(t, r); !slices.Equal(got, kids) {
		t.Errorf("Vault sealed: got kids %q, want %q", got, kids)
	}
	fake.Seal(false)
	if code := r.exitCode(); code != clitest.ExitFailed {
		t.Errorf("got exit code %d, want %d", code, clitest.ExitFailed)
	}
	clitest.WantContains(t, r.log.String(), "keys.former.file contains one of Signet's own keys")

	testutil.WriteFile(t, path, strings.Replace(files["signet.yaml"], "keys: {", "keys: {revoked_kids: ["+kids[0]+"], ", 1))
	if remaining, _ := mirrorJWKS(t, startServe(t, path, secret)); !slices.Equal(remaining, kids[1:]) {
		t.Errorf("after revoking Signet's key: got kids %q, want %q", remaining, kids[1:])
	}
}

// mirrorJWKS runs `signet keys publish` against r, and returns the kids and text of the
// resulting JWKS.
func mirrorJWKS(t *testing.T, r *runningReplica) (kids []string, text string) {
	t.Helper()
	r.waitListening()
	r.waitUntil("the JWKS is served", func() bool {
		code, _ := r.jwks()
		return code == 200
	})
	dir := t.TempDir()
	signet.Run(t, clitest.ExitOK, "keys", "publish", "--from", "http://"+r.public, "--out", dir)
	text = string(testutil.ReadFile(t, filepath.Join(dir, ".well-known", "jwks.json")))
	var set jose.JSONWebKeySet
	if err := json.Unmarshal([]byte(text), &set); err != nil {
		t.Fatal(err)
	}
	for _, k := range set.Keys {
		kids = append(kids, k.KeyID)
	}
	return kids, text
}
