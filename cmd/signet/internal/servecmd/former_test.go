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
	"signet/testutil/filetest"
	"signet/vaultkeys"
)

// TestFormerIssuer runs a replica with the key of a former issuer, and copies what it publishes. The copy
// must have this key and Signet's own, with both algorithms, and the hashes of this key's certificate. An issuance
// record must say which keys were published.
//
// Then the copy takes the place of the former issuer's file, as if an operator had saved that file when its
// address led to Signet already. The replica must still publish each key once, also while Vault is sealed, and
// warn of its own key in the file. When this key is revoked, it must not stay published.
func TestFormerIssuer(t *testing.T) {
	t.Parallel()
	_, former := clitest.NewJWKs(t)
	former.KeyID = "2021 key"
	former.CertificateThumbprintSHA1 = []byte("20 bytes of a SHA-1.")
	former.CertificateThumbprintSHA256 = []byte("and these are 32 of a SHA-256...")
	file, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{former}})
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
	kids, copied := copyKeys(t, r)
	if len(kids) != 2 || kids[1] != former.KeyID {
		t.Fatalf("the keys are %q, want Signet's own and %q", kids, former.KeyID)
	}
	clitest.WantTexts(t, copied, `"x5t":"MjAgYnl0ZXMgb2YgYSBTSEEtMS4"`, `"x5t#S256":"YW5kIHRoZXNlIGFyZSAzMiBvZiBhIFNIQS0yNTYuLi4"`)
	metadata := r.get("http://" + r.public + "/.well-known/openid-configuration")
	clitest.WantTexts(t, metadata, `"id_token_signing_alg_values_supported":["ES256","RS256"]`)
	r.waitUntil("the keys are in keys.cache_file", func() bool {
		text, err := os.ReadFile(filepath.Join(dir, "cache.json"))
		return err == nil && strings.Contains(string(text), kids[0]) && !strings.Contains(string(text), former.KeyID)
	})
	thumbprint, err := vaultkeys.Thumbprint(former.Key)
	if err != nil {
		t.Fatal(err)
	}
	published := fmt.Sprintf(`"event":"jwks","kids":[%q],"former":[%q]`, kids[0], thumbprint)
	r.waitUntil("the published keys are recorded", func() bool {
		return strings.Contains(string(filetest.Read(t, filepath.Join(dir, "records"))), published)
	})
	r.stop()
	r.exitCode()

	fake.Seal(true)
	filetest.Write(t, filepath.Join(dir, "former.json"), copied)
	r = startServe(t, path, secret)
	if again, _ := copyKeys(t, r); !slices.Equal(again, kids) {
		t.Errorf("while Vault is sealed, the keys are %q, want %q", again, kids)
	}
	fake.Seal(false)
	r.waitUntil("it warns of its own key", func() bool {
		return strings.Contains(r.log.String(), "keys.former.file has a key of Signet itself")
	})
	if again, _ := copyKeys(t, r); !slices.Equal(again, kids) {
		t.Errorf("the keys are %q, want %q", again, kids)
	}
	r.stop()
	r.exitCode()

	filetest.Write(t, path, strings.Replace(files["signet.yaml"], "keys: {", "keys: {revoked_kids: ["+kids[0]+"], ", 1))
	if left, _ := copyKeys(t, startServe(t, path, secret)); !slices.Equal(left, kids[1:]) {
		t.Errorf("after Signet's own key was revoked, the keys are %q, want %q", left, kids[1:])
	}
}

// copyKeys waits until a replica serves its JWK set, and copies the set by `signet keys publish`. It returns
// the kids and the text of the copy.
func copyKeys(t *testing.T, r *runningReplica) (kids []string, text string) {
	t.Helper()
	r.waitListening()
	r.waitUntil("the JWK set is served", func() bool {
		code, _ := r.jwks()
		return code == 200
	})
	dir := t.TempDir()
	signet.Run(t, clitest.ExitOK, "keys", "publish", "--from", "http://"+r.public, "--out", dir)
	text = string(filetest.Read(t, filepath.Join(dir, ".well-known", "jwks.json")))
	var set jose.JSONWebKeySet
	if err := json.Unmarshal([]byte(text), &set); err != nil {
		t.Fatal(err)
	}
	for _, k := range set.Keys {
		kids = append(kids, k.KeyID)
	}
	return kids, text
}
