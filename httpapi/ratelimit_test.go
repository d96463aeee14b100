package httpapi_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"signet/audit/schematest"
	"signet/clients/assertion"
	"signet/httpapi"
	"signet/httpapi/openapitest"
	"signet/internal/dpop/dpoptest"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
)

// setLimit gives every client a rate limit. With a limit of 1, the bucket holds two tokens and
// refills too slowly to affect a test.
func (s *testServer) setLimit(perMinute int) {
	s.t.Helper()
	var text strings.Builder
	for line := range strings.Lines(string(testutil.ReadFile(s.t, s.clientsFile))) {
		if !strings.Contains(line, "tokens_per_minute") {
			text.WriteString(line)
		}
		if strings.HasPrefix(line, "  - id:") {
			fmt.Fprintf(&text, "    tokens_per_minute: %d\n", perMinute)
		}
	}
	testutil.WriteFile(s.t, s.clientsFile, text.String())
	if err := s.config.Clients.Reload(); err != nil {
		s.t.Fatal(err)
	}
}

// untilLimited calls send until it receives a 429, and returns that response.
func (s *testServer) untilLimited(send func() *httptest.ResponseRecorder) *httptest.ResponseRecorder {
	s.t.Helper()
	w := send()
	for n := 0; w.Code == http.StatusOK && n < 20; n++ {
		w = send()
	}
	s.wantError(w, http.StatusTooManyRequests, "rate_limited")
	return w
}

func TestRateLimitExamples(t *testing.T) {
	t.Parallel()
	doc, err := openapitest.Spec()
	if err != nil {
		t.Fatal(err)
	}
	examples, err := openapitest.Examples(doc)
	if err != nil {
		t.Fatal(err)
	}
	s := newTestServer(t)
	s.setLimit(1)

	for target, newRequest := range map[string]func() *http.Request{
		"/oauth2/token": func() *http.Request {
			return s.as("orders", request(http.MethodPost, "/oauth2/token", "grant_type=client_credentials"))
		},
		"/v1/tokens":      func() *http.Request { return s.tokensRequest("login", goodJSON) },
		"/v1/jwts/{name}": func() *http.Request { return s.as("release", request(http.MethodPost, "/v1/jwts/release-bot", "")) },
	} {
		n := slices.IndexFunc(examples, func(e openapitest.Example) bool { return e.Limited && e.Target == target })
		if n < 0 {
			t.Fatalf("docs/openapi.yaml has no 429 for %s", target)
		}

		w := s.untilLimited(func() *httptest.ResponseRecorder { return s.send(newRequest()) })
		if err := examples[n].Compare(w.Code, w.Body.Bytes()); err != nil {
			t.Errorf("%s: %v", target, err)
		}
	}
}

func TestRateLimitDoesNotFloodLogOrRecords(t *testing.T) {
	t.Parallel()
	for name, body := range map[string]string{"single request": goodJSON, "batch": batchOf(userRequests(5)...)} {
		recorder := &schematest.Recorder{}
		s := newTestServer(t, func(c *httpapi.Config) { c.Emit = recorder.Emit })
		s.setLimit(1)
		for range 30 {
			s.send(s.tokensRequest("login", body))
		}
		levels := map[any]int{}
		for _, line := range s.accessLog() {
			levels[line["level"]]++
			if line["level"] == "WARN" && line["client_id"] != "login" {
				t.Errorf("%s: the warning does not name the client: %v", name, line)
			}
		}
		if levels["WARN"] != 1 || levels["DEBUG"] < 20 {
			t.Errorf("%s: got log levels %v, want one warning and then debug lines", name, levels)
		}
		if records := recorder.Take(t); len(records) > 0 {
			t.Errorf("%s: got records %v, want none", name, records)
		}
	}
}

func TestPartlyLimitedBatchIsLogged(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	s.setLimit(1)
	s.untilLimited(func() *httptest.ResponseRecorder { return s.send(s.tokensRequest("login", goodJSON)) })
	s.setLimit(2)
	s.log.Reset()
	results := s.batchResults(s.send(s.tokensRequest("login", batchOf(userRequests(20)...))))

	limited := 0
	for _, result := range results {
		if problem, ok := result["error"].(map[string]any); ok {
			limited++
			expect.Equal(t, "item's status", problem["status"], 429.0)
			expect.Equal(t, "item's error", problem["error"], "rate_limited")
			expect.Equal(t, "item has retry_after", problem["retry_after"] != nil, true)
		}
	}

	if limited == 0 || limited == 20 {
		t.Errorf("got %d limited items of 20, want some but not all", limited)
	}

	lines := s.accessLog()
	if len(lines) != 1 {
		t.Fatalf("got the log %v, want one line", lines)
	}
	expect.Equal(t, "log level", lines[0]["level"], "INFO")
}

func TestLimitedRequestKeepsItsProof(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	s.setLimit(1)
	key := dpoptest.NewKey(t)
	var proof string
	s.untilLimited(func() *httptest.ResponseRecorder {
		proof = key.Proof(t, "POST", tokenEndpoint, "", nil)
		return s.send(s.bankRequest(proof, clientCredentials))
	})
	s.wantError(s.send(s.bankRequest("", clientCredentials)), http.StatusBadRequest, "invalid_dpop_proof")
	s.setLimit(0)
	if w := s.send(s.bankRequest(proof, clientCredentials)); w.Code != http.StatusOK {
		t.Errorf("got status %d, want 200: %s", w.Code, w.Body)
	}
}

func TestLimitedRequestKeepsItsAssertion(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	client := redis.NewClient(&redis.Options{Addr: s.redis.Addr()})
	t.Cleanup(func() { _ = client.Close() })
	s.config.Assertions = assertion.New(assertion.Config{
		Clients: s.clients, Audiences: []string{issuerURL, tokenEndpoint},
		UseOnce: redisstate.New(redisstate.StateConfig{Redis: client}).Denied.UseOnce,
	})
	s.config.Registerer = nil
	s.public = httpapi.New(s.config).Public()
	entry := "grants: [client_credentials], keys: " + *s.partner.jwks.Load()
	s.setClients(map[string]string{"keyed": entry + ", tokens_per_minute: 1"})
	var token string
	s.untilLimited(func() *httptest.ResponseRecorder {
		token = s.partner.workloadToken(map[string]any{"iss": "keyed", "sub": "keyed", "jti": rand.Text()})
		return s.postAssertion("jwt-bearer", token, "")
	})
	s.setClients(map[string]string{"keyed": entry})
	for _, want := range []int{http.StatusOK, http.StatusUnauthorized} {
		if w := s.postAssertion("jwt-bearer", token, ""); w.Code != want {
			t.Errorf("got status %d, want %d: %s", w.Code, want, w.Body)
		}
	}
}
