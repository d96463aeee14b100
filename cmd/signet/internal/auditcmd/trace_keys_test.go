package auditcmd

import (
	"crypto/ed25519"
	"encoding/json"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/config"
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

// A key file without a key must not pass a token, or hide what the logs show without one.
func TestTraceWithUnusableKeyFile(t *testing.T) {
	for name, content := range map[string]string{
		"empty":      "",
		"error page": "<h1>404 Not Found</h1>",
		"empty set":  `{"keys":[]}`,
		"secret key": `{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			f := newTraceFixture(t, unhashedLog)
			args := []string{"-", "--vault-log", f.logPath, "--jwks", testutil.TempFile(t, "keys", content), "--records"}
			intent, _, _ := strings.Cut(string(testutil.ReadFile(t, f.recordPath)), "\n")
			withoutKey := testutil.TempFile(t, "old-records", intent+"\n")
			otherRecords := recordstest.Chain{Replica: "signet-2"}
			otherRecords.Add(march(1, 11), audit.Record{Event: audit.EventStart})
			otherRecords.Add(march(1, 13), audit.Record{Event: audit.EventStop})

			_, stderr := f.trace(clitest.ExitFailed, f.token, append(args, withoutKey)...)
			clitest.WantContains(t, stderr, "signet: inconclusive: the signature was not checked: ")

			f.trace(clitest.ExitOK, "-jti", append(args, withoutKey)...) // which needs no public key
			f.trace(clitest.ExitFound, f.token, append(args, testutil.TempFile(t, "records", otherRecords.Text()))...)
		})
	}
}

// The third-party service chooses a profile's kid, so its keys must fit any kid.
func TestTraceReadsKeysOfProfiles(t *testing.T) {
	f := clitest.NewDeployment(t)
	f.Vault.CreateKey("github-app", "ecdsa-p256")
	testutil.WriteFile(t, f.Config, string(testutil.ReadFile(t, f.Config))+
		"jwts: [{name: a, key: github-app, algorithm: ES256, claims: {iss: a}}, {name: b, key: absent, imported: true, claims: {iss: b}}]\n")
	cfg, err := config.Load(f.Config)
	if err != nil {
		t.Fatal(err)
	}

	keys, err := readVaultKeys(t.Context(), cli.AsReader(newTraceCommand(), cfg), nil)

	if err != nil || len(keys) != 2 || keys[1].KeyID != "" {
		t.Errorf("got keys %+v and error %v, want the ring's key, and the profile's without a kid", keys, err)
	}
}
