package auditcmd

import (
	"testing"

	"signet/testutil/expect"
)

func TestClarifyIdentity(t *testing.T) {
	for text, want := range map[string]string{
		"the issuer (signet-issuer) of init from 10.0.0.1": "signet-issuer (SecretID for init) from 10.0.0.1",
		"the keeper (signet-keeper)":                       "the keeper (signet-keeper)",
		"a token made by hand from 10.0.0.1":               "a manually created Vault token from 10.0.0.1",
		"x the issuer (signet-issuer) of init":             "x the issuer (signet-issuer) of init",
	} {
		t.Run(text, func(t *testing.T) { expect.Equal(t, "text", clarifyIdentity(text), want) })
	}
}

func TestJoinNotices(t *testing.T) {
	for name, c := range map[string]struct{ a, b, want string }{
		"same remedy":    {"a is late; wait; or copy", "b is late; wait; or copy", "a is late, and b is late; wait; or copy"},
		"another remedy": {"a is late; wait", "b is late; copy", ""},
		"no remedy":      {"a is late", "b is late", ""},
	} {
		t.Run(name, func(t *testing.T) {
			got, ok := joinNotices(c.a, c.b)
			if !ok {
				got = ""
			}
			expect.Equal(t, "notice", got, c.want)
		})
	}
}
