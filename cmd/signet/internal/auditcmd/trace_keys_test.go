package auditcmd

import (
	"crypto/ed25519"
	"encoding/json"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/cmd/signet/internal/clitest"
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
