package interop

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
)

// An nginxGateway runs nginx with deploy/nginx/gateway.conf in front of a fake API that
// records its requests. Both Signet servers in the upstream block point to the same
// replica.
type nginxGateway struct {
	*harness.Child

	address string
	api     *recordingAPI
}

func newNginxGateway(t *testing.T, signet *harness.Signet) *nginxGateway {
	t.Helper()
	g := &nginxGateway{address: harness.FreeAddr(t), api: newRecordingAPI(t)}
	replica := strings.TrimPrefix(signet.URL, "http://")
	g.Child = startNginx(t, gatewayAddresses{
		listen:  g.address,
		signets: [2]string{replica, replica}, api: strings.TrimPrefix(g.api.URL, "http://"),
	})
	waitForGateway(t, g.address)
	return g
}

// statusWithToken sends a request with a bearer token and returns the response status, or 0
// if there was no response.
func statusWithToken(t *testing.T, address, token string) int {
	t.Helper()
	status, _ := sendRaw(t, address, call{headers: headers{bearer(token)}}, strings.NewReplacer())
	return status
}

func (g *nginxGateway) wantStatus(t *testing.T, token string, want int) {
	t.Helper()
	if got := statusWithToken(t, g.address, token); got != want {
		t.Fatalf("got status %d, want %d\n%s", got, want, g.Log())
	}
}

// TestNginxKeepsReplicasAfter503 checks that a 503 from Signet fails only the request that
// caused it. Without max_fails=0, nginx would mark the replicas as down and reject every
// caller for the next 10 seconds.
func TestNginxKeepsReplicasAfter503(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, &harness.Options{RetryOn503: true})
	signet := stack.Signet(0)
	request := map[string]any{"subject": "user:alice", "scope": "orders:read"}
	token := signet.PostJSON(t, "/v1/tokens", stack.Demo, request).Want(t, http.StatusOK).String(t, "access_token")

	// failRepeatedly sends enough requests that every upstream server returns a 503. nginx
	// reports each 503 to the caller as a 500.
	failRepeatedly := func(t *testing.T, g *nginxGateway, token string) {
		t.Helper()
		for range 3 {
			g.wantStatus(t, token, http.StatusInternalServerError)
		}
		if strings.Contains(g.Log(), "no live upstreams") {
			t.Errorf("nginx stopped trying the replicas:\n%s", g.Log())
		}
	}

	g := newNginxGateway(t, signet)
	g.wantStatus(t, token, http.StatusAccepted)

	// A check needs Redis or Vault. After an outage of both, requests must succeed as soon as
	// Signet has reconnected.
	stack.RedisLink.Cut()
	g.wantStatus(t, token, http.StatusAccepted)
	stack.VaultLink.Cut()
	failRepeatedly(t, g, token)
	stack.RedisLink.Restore()
	stack.VaultLink.Restore()
	harness.Eventually(t, 30*time.Second, "Signet reconnects", func() bool {
		resp, err := signet.TryPost("/oauth2/introspect", stack.Demo, url.Values{"token": {token}})
		return err == nil && resp.Status == http.StatusOK
	})
	g.wantStatus(t, token, http.StatusAccepted)

	// While Vault is sealed, any caller can cause a 503 by sending an unknown kid.
	header := `{"alg":"ES256","typ":"at+jwt","kid":"` + strings.Repeat("A", 43) + `"}`
	_, claimsAndSignature, _ := strings.Cut(token, ".")
	unknownKIDToken := base64.RawURLEncoding.EncodeToString([]byte(header)) + "." + claimsAndSignature
	stack.Vault.Seal(t)
	harness.Eventually(t, 30*time.Second, "an unknown kid causes a 503", func() bool {
		return statusWithToken(t, g.address, unknownKIDToken) == http.StatusInternalServerError
	})
	failRepeatedly(t, g, unknownKIDToken)
	g.wantStatus(t, token, http.StatusAccepted)
}
