package service_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/realtest"
)

// TestLongClockSkew runs two replicas, one of which has a minute of clock skew. The skewed
// replica must not sign. When asked to verify a token, it must return 503 unless the token
// is valid according to both its own clock and Redis's clock. The load balancer then
// retries on the other replica, so callers always get the correct result.
func TestLongClockSkew(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	for name, skew := range map[string]time.Duration{"behind": -time.Minute, "ahead": time.Minute} {
		binary := harness.SignetWithClock(t, skew) // before t.Parallel, so that the second binary only needs linking
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stack := harness.New(t, nil)
			healthy := stack.Signet(0)
			stack.Binary = binary
			skewed := stack.StartSignet(t)
			skewed.WaitServing(t)
			if alarms := skewed.Ops(t, "/readyz"); !strings.Contains(alarms, `"clock_skew"`) {
				t.Errorf("no clock_skew alarm: %s", alarms)
			}
			balancer := harness.StartBalancer(t, skewed, healthy)

			issue := func(ttl string) string {
				t.Helper()
				return healthy.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"subject": "user:alice", "ttl": ttl}).
					Want(t, http.StatusOK).String(t, "access_token")
			}
			expired := issue("1s")
			harness.Eventually(t, 30*time.Second, "the short-lived token has expired", func() bool {
				return !healthy.Active(t, stack.Demo, expired)
			})

			// The skewed replica cannot evaluate a token with a 50-second lifetime, because
			// the token appears to be either not yet issued or already expired.
			valid := issue("50s")
			skewed.Post(t, "/oauth2/introspect", stack.Demo, url.Values{"token": {valid}}).
				WantError(t, http.StatusServiceUnavailable, "temporarily_unavailable")
			if status := verifyAt(t, skewed.URL, valid); status != http.StatusServiceUnavailable {
				t.Errorf("/v1/verify on the skewed replica: got %d, want 503", status)
			}
			if status := harness.TryToken(t, stack, skewed).Status; status != http.StatusServiceUnavailable {
				t.Errorf("token request on the skewed replica: got %d, want 503", status)
			}
			// A malformed token is invalid whatever the time, so the replica must not
			// return 503.
			if skewed.Active(t, stack.Demo, "garbage") {
				t.Error("a malformed token is reported as active")
			}

			harness.Eventually(t, 10*time.Second, "the balancer responds", func() bool { return verifyAt(t, balancer.URL, expired) != 0 })
			// Every request goes to the skewed replica first, so the balancer has to retry.
			for range 50 {
				validStatus := verifyAt(t, balancer.URL, issue("50s"))
				expiredStatus := verifyAt(t, balancer.URL, expired)
				if validStatus != http.StatusNoContent || expiredStatus != http.StatusUnauthorized {
					t.Fatalf("via the balancer: valid token got %d, want 204; expired token got %d, want 401\n%s",
						validStatus, expiredStatus, balancer.Log())
				}
			}

			// On a clock that is behind, a token appears valid for a minute after it
			// expires.
			if skew < 0 {
				harness.Eventually(t, 90*time.Second, "a token that is valid only on the skewed clock gets 503", func() bool {
					return !healthy.Active(t, stack.Demo, valid) && verifyAt(t, skewed.URL, valid) == http.StatusServiceUnavailable
				})
			}
		})
	}
}

// verifyAt calls /v1/verify as a gateway would. It returns the status, or 0 if the request
// fails.
func verifyAt(t *testing.T, base, token string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/v1/verify?audience="+url.QueryEscape("https://api.example.com"), http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}
