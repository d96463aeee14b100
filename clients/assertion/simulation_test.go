package assertion_test

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/clients"
	"signet/clients/assertion"
	"signet/internal/jws"
	"signet/testutil"
	"signet/testutil/expect"
)

// The Simulation gets an expired copy of each token, signed by a stranger.
func TestSimulationAgreesWithVerifier(t *testing.T) {
	t.Parallel()
	keys := map[string]keyPair{"prod": newKeyPair(t, "prod"), "test": newKeyPair(t, "test")}
	stranger := newKeyPair(t, "stranger")
	var registry *clients.Registry
	v := newVerifier(t, fmt.Sprintf(`
issuers:
  - {name: prod, issuer: "%[1]s", jwks: %[2]s}
  - {name: test, issuer: "%[1]s", jwks: %[3]s}
clients:
  - {id: a, assertions: [{issuer: prod, subject: "pod-*"}, {issuer: test, claims: {groups: staff}}]}
  - {id: b, assertions: [{issuer: prod, subject: pod-1, claims: {groups: staff}}]}
  - id: portal
    users: [{issuer: test, audience: web, subject: "test:{sub}"}, {issuer: prod, audience: web, claims: {groups: staff}}]
    grants: [token_exchange]
    audiences: [api]
`, clusterURL, jwkSet(t, keys["prod"]), jwkSet(t, keys["test"])), func(c *assertion.Config) { registry = c.Clients })
	portal, _ := registry.Lookup("portal")

	describe := func(auth assertion.AuthResult, user *assertion.User, err error) string {
		if rejected, ok := errors.AsType[*assertion.ValidationError](err); ok {
			return rejected.Reason + rejected.Detail
		}
		if user != nil {
			return user.Subject
		}
		return fmt.Sprintf("%p %s %v", auth.Client, auth.Issuer, err)
	}

	rapid.Check(t, func(r *rapid.T) {
		oneOf := func(values ...any) any { return rapid.SampledFrom(values).Draw(r, "value") }
		c := claims{"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}.with(claims{
			"iss":    oneOf(clusterURL, clusterURL, clusterURL+"/", githubURL),
			"aud":    oneOf(signetURL, "web", []string{signetURL, "web"}),
			"sub":    oneOf("pod-1", "pod-2", "user", nil),
			"groups": oneOf("staff", []string{"staff"}, nil),
		})
		typ, clientID := fmt.Sprint(oneOf("", "JWT", "at+jwt")), fmt.Sprint(oneOf("", "a", "b"))
		signer := rapid.SampledFrom(registry.Issuers(clusterURL)).Draw(r, "signer")
		genuine := keys[signer.Name].signWithType(t, typ, c)
		forged, err := jws.Parse(stranger.signWithType(t, typ, c.with(claims{"iat": 1, "exp": 2})))
		if err != nil {
			r.Fatal(err)
		}
		s := assertion.NewSimulation(registry, signetURL, forged, signer.Keys)

		auth, err := v.Verify(t.Context(), genuine, clientID)
		want := describe(auth, nil, err)
		auth, err = s.AsWorkload(t.Context(), clientID)
		if got := describe(auth, nil, err); got != want {
			r.Errorf("as a workload: got %q, want %q", got, want)
		}

		user, err := v.VerifyUser(t.Context(), genuine, portal)
		want = describe(assertion.AuthResult{}, user, err)
		user, err = s.AsUser(t.Context(), portal)
		if got := describe(assertion.AuthResult{}, user, err); got != want {
			r.Errorf("as a user: got %q, want %q", got, want)
		}
	})
}

func TestSimulationFetchesNoKeys(t *testing.T) {
	t.Parallel()
	key := newKeyPair(t, "1")
	server := newKeyServer(t, jwkSet(t, key))
	file := "issuers: [{name: ci, issuer: '" + server.URL + "'}]\n" +
		"clients: [{id: deploy, assertions: [{issuer: ci, subject: job}]}, {id: billing, keys: {url: '" + server.URL + "/keys'}}]"
	registry, err := clients.Open(clients.Config{Path: testutil.TempFile(t, "clients.yaml", file), Issuer: signetURL, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]claims{"workload": server.jobClaims(time.Now()), "client": privateKeyJWTClaims(time.Now(), "1")} {
		token, err := jws.Parse(key.sign(t, c))
		if err != nil {
			t.Fatal(err)
		}

		_, err = assertion.NewSimulation(registry, signetURL, token, clients.KeySource{}).AsWorkload(t.Context(), "")

		expect.Equal(t, name+": rejected, because other keys signed it", err != nil, true)
		expect.Equal(t, name+": fetches", server.fetchCount(), 0)
	}
}
