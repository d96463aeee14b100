package assertion_test

import (
	"strings"
	"testing"
	"time"

	"signet/testutil/expect"
)

func TestScopeClaim(t *testing.T) {
	t.Parallel()
	key := newKeyPair(t, "1")
	file := strings.NewReplacer("staff}", "staff}, scope_claim: scp", "board}", "board}, scope_claim: roles").Replace(usersFile(jwkSet(t, key)))
	v, client := newUserVerifier(t, file, nil)
	const idJAG = "oauth-id-jag+jwt"

	for name, c := range map[string]struct {
		typ              string
		client           string
		claims           claims
		want, wantReason string
	}{
		"first rule":           {"JWT", "gateway", claims{"scp": "a", "roles": "b"}, "a", ""},
		"second rule":          {"JWT", "gateway", claims{"groups": "board", "scp": "a", "roles": "b"}, "b", ""},
		"another rule's claim": {"JWT", "gateway", claims{"roles": "b"}, "", "the scp claim is missing"},
		"rule without it":      {"JWT", "portal", claims{"aud": "0oa1", "scope": "a"}, "", ""},
		"ID-JAG":               {idJAG, "gateway", claims{"client_id": "gateway", "scope": "a", "scp": "b"}, "a", ""},
		"ID-JAG without scope": {idJAG, "gateway", claims{"client_id": "gateway", "scp": "b"}, "", "the scope claim is missing"},
	} {
		t.Run(name, func(t *testing.T) {
			user, err := v.VerifyUser(t.Context(), key.signWithType(t, c.typ, userToken(time.Now()).with(c.claims)), client(c.client))

			if c.wantReason != "" {
				wantRejected(t, err, c.wantReason)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "Scope", user.Scope, c.want)
		})
	}
}
