package httpapi_test

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/audit"
	"signet/clients/assertion"
	"signet/httpapi"
	"signet/internal/dpop/dpoptest"
	"signet/issuer"
	"signet/signer"
	"signet/testutil/expect"
)

type signerSpy struct {
	issuer.Signer

	record audit.Record
}

func (s *signerSpy) Sign(ctx context.Context, ring string, c signer.Claims, r audit.Record) (signer.Token, error) {
	s.record = r
	return s.Signer.Sign(ctx, ring, c, r)
}

func TestCallerAuditRecord(t *testing.T) {
	t.Parallel()
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	const requestID = "req-1"

	for name, c := range map[string]struct {
		traceparent  []string
		secretInForm bool // send the secret in the form instead of the Authorization header
		wantTrace    string
		workload     bool
	}{
		"no trace":             {wantTrace: requestID},
		"workload":             {workload: true, wantTrace: requestID},
		"secret in the form":   {secretInForm: true, wantTrace: requestID},
		"valid trace":          {traceparent: []string{"00-" + trace + "-00f067aa0ba902b7-01"}, wantTrace: trace},
		"future version":       {traceparent: []string{"01-" + trace + "-00f067aa0ba902b7-01-more"}, wantTrace: trace},
		"version ff (invalid)": {traceparent: []string{"ff-" + trace + "-00f067aa0ba902b7-01"}, wantTrace: requestID},
		"all-zero trace ID":    {traceparent: []string{"00-" + strings.Repeat("0", 32) + "-00f067aa0ba902b7-01"}, wantTrace: requestID},
		"two headers":          {traceparent: []string{"00-" + trace + "-00f067aa0ba902b7-01", "x"}, wantTrace: requestID},
		"malformed":            {traceparent: []string{"<script>"}, wantTrace: requestID},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spy := &signerSpy{}
			s := newTestServer(t, func(cfg *httpapi.Config) {
				cfg.Service = issuer.New(issuer.Config{
					Signer: spy, Clients: cfg.Clients, Defaults: clientDefaults,
				})
			})

			// spy.Signer cannot be set earlier, because s.vault exists only after
			// newTestServer returns.
			spy.Signer = signer.New(signer.Config{Keys: s.vault, Backend: s.vault, Issuer: issuerURL})
			want := audit.Record{
				Grant: "client_credentials", ClientID: "orders", Auth: "client_secret_basic",
				Remote: "192.0.2.1", TraceID: c.wantTrace, // Remote is httptest's default address
			}
			r := s.as("orders", request(http.MethodPost, "/oauth2/token", "grant_type=client_credentials"))
			if c.secretInForm {
				r = request(http.MethodPost, "/oauth2/token", "grant_type=client_credentials&client_id=orders&client_secret="+s.secrets["orders"])
				want.Auth = "client_secret_post"
			}
			if c.workload {
				r = request(http.MethodPost, "/oauth2/token", "grant_type=client_credentials"+formAssertion("workload-token:orders"))
				want.Auth, want.AuthIssuer, want.AuthSubject = "workload_jwt", "prod", "sa:orders"
				want.FromJTI = "job?" + strings.Repeat("7", 124) + "..."
			}
			r.Header.Set("X-Request-Id", requestID)

			for _, value := range c.traceparent {
				r.Header.Add("Traceparent", value)
			}
			if w := s.send(r); w.Code != http.StatusOK {
				t.Fatalf("unexpected status %d: %s", w.Code, w.Body)
			}
			expect.Equal(t, "record", spy.record, want)
		})
	}
}

// lingeringAssertions is an assertion verifier that keeps using its context after Verify
// returns, as the real verifier does during a JWKS fetch.
type lingeringAssertions struct {
	httpapi.Assertions

	readers *sync.WaitGroup
}

func (l lingeringAssertions) Verify(ctx context.Context, token, clientID string) (assertion.AuthResult, error) {
	l.readers.Go(func() { _ = ctx.Value(lingeringAssertions{}) }) // any key will do
	return l.Assertions.Verify(ctx, token, clientID)
}

// Contexts passed to the assertion verifier and the DPoP clock check may outlive the call,
// so the server must not mutate them. This test detects a violation only when run with
// -race.
func TestContextsAreImmutable(t *testing.T) {
	t.Parallel()
	var readers sync.WaitGroup
	s := newTestServer(t, func(c *httpapi.Config) {
		c.Assertions = lingeringAssertions{Assertions: c.Assertions, readers: &readers}
		c.ClockCheck.DiffersFromVault = func() bool { return true }
		c.ClockCheck.RedisTime = func(ctx context.Context) (time.Time, error) {
			readers.Go(func() { _ = ctx.Value(lingeringAssertions{}) })
			return time.Now(), nil
		}
	})
	key := dpoptest.NewKey(t)
	for range 20 { // repeat to provoke the race
		r := s.tokensRequest("bank", `{"subject":"user:alice"}`)
		r.Header.Set("Authorization", "Bearer workload-token:bank")
		r.Header.Set("DPoP", key.Proof(t, http.MethodPost, issuerURL+"/v1/tokens", "", nil))
		if w := s.send(r); w.Code != http.StatusOK {
			t.Fatalf("unexpected status %d: %s", w.Code, w.Body)
		}
	}
	readers.Wait()
}
