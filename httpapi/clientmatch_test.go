package httpapi_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"signet/admin/clientmatch"
	"signet/clients"
	"signet/issuer"
	"signet/testutil"
	"signet/testutil/expect"
)

const secondAPI = "https://other.example.com"

type jsonObject = map[string]any

// An admission says whom the clients take a token for.
type admission struct {
	// Subjects maps each client that admits the token to the user, or to "" for a workload.
	Subjects      map[string]string
	NeedsClientID bool
}

// TestClientMatchAgreesWithServer sends generated tokens to the token endpoint with every client and
// audience. `signet client match` must name the same clients and users.
func TestClientMatchAgreesWithServer(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	const cluster = "https://cluster.example.com"
	providers := map[string]*identityProvider{"okta": s.okta, "prod": newIdentityProvider(t, cluster), "test": newIdentityProvider(t, cluster)}
	var issuers []jsonObject
	for name, p := range providers {
		issuers = append(issuers, jsonObject{"name": name, "issuer": p.url, "jwks": json.RawMessage(*p.jwks.Load())})
	}

	seen := map[string]bool{}
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		entries := s.randomClients(r)
		file := mustMarshalObject(t, jsonObject{"issuers": issuers, "clients": entries})
		testutil.WriteFile(t, s.clientsPath, file)
		if err := s.clients.Reload(); err != nil {
			t.Fatal(err)
		}
		m := clientmatch.New(issuerURL, s.clients, issuer.SimulateExchange)

		for range 20 {
			signer := oneOf(r, "okta", "okta", "prod", "prod", "test")
			claims := randomClaims(r, providers[signer].url)
			token := providers[signer].sign(claims)
			want := s.admissionOf(token)

			input := oneOf(r, token, mustMarshalObject(t, claims))
			e, err := m.Explain(t.Context(), []byte(input), signer, "")
			if err != nil {
				t.Fatal(err)
			}
			got := admission{Subjects: map[string]string{}}
			for _, match := range e.Matches {
				seen[fmt.Sprintf("user %t, disabled %t", match.User != "", match.Disabled)] = true
				if !match.Disabled {
					got.Subjects[match.Client] = string(match.User)
					got.NeedsClientID = got.NeedsClientID || (e.NeedsClientID && match.User == "")
				}
			}

			expect.Equal(t, fmt.Sprintf("seed %d: %v signed by %s, with %s", seed, claims, signer, file), got, want)
			expect.Equal(t, "admitted", e.Admitted, len(want.Subjects) > 0)
			seen[fmt.Sprintf("admitted %t, needs client_id %t", e.Admitted, want.NeedsClientID)] = true
		}
	}

	if len(seen) != 7 {
		t.Errorf("the tokens cover only these kinds of answer: %q", slices.Sorted(maps.Keys(seen)))
	}
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func mustMarshalObject(t *testing.T, o jsonObject) string {
	t.Helper()
	data, err := json.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// randomClients returns the entries of clients for workloads, whose IDs begin with w, and for users.
func (s *federationServer) randomClients(r *rand.Rand) (entries []jsonObject) {
	exact := []jsonObject{{"ref": "main"}, {"id": "17"}, {"groups": "staff"}, {"k8s": jsonObject{"ns": "shop"}}, {"ref": "main", "groups": "staff"}}
	patterns := []jsonObject{{"ref": "v*"}, {"groups": "adm*"}, {"k8s": jsonObject{"ns": "sh*"}}}
	add := func(id string, entry jsonObject) {
		entry["id"], entry["enabled"] = id, r.IntN(6) > 0
		entry["audiences"] = oneOf(r, []any{api}, []any{jsonObject{"audience": secondAPI, "scopes": []string{"write"}}, api})
		entry["scopes"] = oneOf(r, []string{"read"}, []string{"read", "logs:*"})
		entries = append(entries, entry)
	}

	for _, id := range []string{"w0", "w1", "w2", "w3"} {
		name := oneOf(r, "prod", "prod", "prod", "test", "test", "okta")
		entry := jsonObject{"grants": []string{"client_credentials"}, "assertions": []jsonObject{
			{"issuer": name, "claims": oneOf(r, slices.Concat(exact, patterns)...)},
			{"issuer": name, "subject": oneOf(r, "job", "pod-*"), "claims": oneOf(r, exact...)},
		}}
		if r.IntN(4) == 0 {
			entry["workload_claims"] = jsonObject{"id": "run"}
		}
		add(id, entry)
	}

	for _, id := range []string{"u0", "u1", "u2"} {
		var rules []jsonObject
		limited := r.IntN(2) == 0
		for range 1 + r.IntN(3) {
			rule := jsonObject{"issuer": oneOf(r, "okta", "okta", "prod"), "audience": "app", "subject": oneOf(r, "a:{sub}", "b:{email}", "{sub}")}
			if r.IntN(2) == 0 {
				rule["claims"] = oneOf(r, exact...)
			}
			if limited {
				rule["scope_claim"] = "scp"
			}
			rules = append(rules, rule)
		}

		secret, hash := clients.NewSecret()
		s.secrets[id] = secret
		add(id, jsonObject{"grants": []string{"token_exchange"}, "users": rules, "secrets": []string{hash}})
	}
	return entries
}

func randomClaims(r *rand.Rand, iss string) jsonObject {
	claims := jsonObject{
		"iss":    iss + oneOf(r, "", "", "", "", "", "", "/"),
		"aud":    oneOf[any](r, issuerURL, issuerURL, []string{issuerURL + "/"}, "app", "app", []string{"app", issuerURL}),
		"sub":    oneOf(r, "job", "job", "pod-1", "pod-1:x", "w0", "a*"),
		"iat":    time.Now().Unix(),
		"exp":    time.Now().Add(time.Hour).Unix(),
		"ref":    oneOf[any](r, "main", "main", "v1", "v1/x", "Main", nil),
		"id":     oneOf[any](r, "17", 17, 17.5, nil),
		"groups": oneOf[any](r, []string{"admins", "staff"}, "staff", []any{"staff", 1}, nil),
		"k8s":    oneOf[any](r, jsonObject{"ns": "shop"}, jsonObject{"ns": "shoe"}, "shop"),
		"scp":    oneOf[any](r, "read", []string{"write", "logs:x"}, "admin", nil),
		"email":  oneOf[any](r, "a@example.com", nil),
	}
	if r.IntN(6) == 0 {
		maps.Copy(claims, oneOf(r, jsonObject{"cnf": jsonObject{"jkt": "x"}}, jsonObject{"email_verified": false}, jsonObject{"azp": "job"}, jsonObject{"jti": 5}))
	}
	return claims
}

// admissionOf presents a token to each client of [federationServer.randomClients].
func (s *federationServer) admissionOf(token string) admission {
	s.t.Helper()
	a := admission{Subjects: map[string]string{}}
	for _, id := range s.clients.IDs() {
		if strings.HasPrefix(id, "w") {
			if s.postAssertion("jwt-bearer", token, id).Code == http.StatusOK {
				a.Subjects[id] = ""
				a.NeedsClientID = s.postAssertion("jwt-bearer", token, "").Code != http.StatusOK
			}
			continue
		}

		for _, audience := range []string{api, secondAPI} {
			w := s.post(id, "/oauth2/token", "grant_type", exchangeGrant, "subject_token", token, "subject_token_type", typePrefix+"jwt", "audience", audience)
			if w.Code == http.StatusOK {
				a.Subjects[id] = s.issuedSubject(w)
				break
			}
		}
	}
	return a
}

func (s *federationServer) issuedSubject(w *httptest.ResponseRecorder) string {
	s.t.Helper()
	access, _ := jsonBody(s.t, w)["access_token"].(string)
	token, err := jwt.ParseSigned(access, []jose.SignatureAlgorithm{jose.ES256})
	if err != nil {
		s.t.Fatal(err)
	}
	var claims jwt.Claims
	if err := token.UnsafeClaimsWithoutVerification(&claims); err != nil {
		s.t.Fatal(err)
	}
	return claims.Subject
}
