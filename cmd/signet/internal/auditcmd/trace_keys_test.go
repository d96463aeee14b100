package auditcmd

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/admin/auditor/vaultlog/vaultlogtest"
	"signet/audit"
	"signet/audit/recordstest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

func TestParseKeyFile(t *testing.T) {
	t.Parallel()
	encode := func(key jose.JSONWebKey) string {
		text, err := json.Marshal(key)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	es256, rs256 := clitest.NewJWKs(t)
	es, rs := encode(es256), encode(rs256)
	private := encode(jose.JSONWebKey{Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))})

	for name, c := range map[string]struct{ text, want string }{
		"JWKS":                {`{"keys":[` + es + ",\n" + rs + "]}", "es rs"},
		"one per line":        {es + "\r\n" + rs, "es rs"},
		"full command output": {"done: rotate\n" + `{"time":"","public_key":"-----BEGIN PUBLIC KEY-----\n"}` + "\n\nRing a, version 1:\n" + es + "\n\nRing b:\n" + rs + "\n", "es rs"},
		"indented":            {"  Ring a:\n  " + es + "\n  null\n\t" + rs + "\n", "es rs"},
		"private key":         {es + "\n" + private, "contains a private key"},
		"no keys":             {"Nothing to do.\n{}\n", "is neither a JWKS nor PEM"},
	} {
		keys, err := parseKeyFile([]byte(c.text))
		var got []string
		for _, key := range keys {
			got = append(got, key.KeyID)
		}
		if err != nil {
			got = append(got, err.Error())
		}
		if !strings.HasPrefix(strings.Join(got, " "), c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A key file without a key must not pass an altered token, or hide what the logs show without one.
func TestTraceWithUnusableKeyFile(t *testing.T) {
	const failure = "signet: the signature was not checked: "
	encode := base64.RawURLEncoding.EncodeToString
	for name, content := range map[string]string{
		"empty":      "",
		"error page": "<h1>404 Not Found</h1>",
		"empty set":  `{"keys":[]}`,
		"secret key": `{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			f := newTraceFixture(t, unhashedLog)
			args := []string{"-", "--vault-log", f.logPath, "--jwks", testutil.TempFile(t, "keys", content)}
			altered := strings.TrimSuffix(f.token, "c2ln") + encode(make([]byte, ed25519.SignatureSize))
			symmetricInput := encode([]byte(`{"alg":"HS256"}`)) + "." + encode([]byte(`{"jti":"hs"}`))
			var symmetricLog bytes.Buffer
			err := vaultlogtest.New(&symmetricLog, vaultlogtest.Config{Unhashed: unhashedLog}).Write(vaultlogtest.Batch{
				Time: march(1, 12), Key: "hs", Version: 1, Items: []vaultlogtest.Item{{Input: base64.StdEncoding.EncodeToString([]byte(symmetricInput))}},
			})
			if err != nil {
				t.Fatal(err)
			}
			otherRecords := recordstest.Chain{Replica: "signet-2"}
			otherRecords.Add(march(1, 11), audit.Record{Event: audit.EventStart})
			otherRecords.Add(march(1, 13), audit.Record{Event: audit.EventStop})

			stdout, stderr := f.trace(clitest.ExitFailed, altered, args...)
			clitest.WantContains(t, stdout, "SIGNED: ")
			clitest.WantContains(t, stderr, failure)

			// A jti and an HS256 token need no public key.
			f.trace(clitest.ExitOK, "-jti", args...)
			f.trace(clitest.ExitOK, symmetricInput+"."+encode(make([]byte, sha256.Size)),
				append(args, "--vault-log", testutil.TempFile(t, "hs.log", symmetricLog.Bytes()))...)

			// Exit code 1 would mean that Vault did not sign it.
			f.trace(clitest.ExitFound, altered, append(args, "--records", testutil.TempFile(t, "records", otherRecords.Text()))...)
		})
	}
}
