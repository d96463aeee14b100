package auditing_test

import (
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/doctest"
)

// TestWorkloadClaims runs the clients from docs/integrate/workloads.md. Their tokens must name the
// workload, and pass the audit.
func TestWorkloadClaims(t *testing.T) {
	t.Parallel()
	const github, cluster = "https://token.actions.githubusercontent.com", "https://kubernetes.default.svc.cluster.local"
	key, jwks := harness.NewClusterKey(t)
	_, entries, _ := strings.Cut(doctest.Read(t, "docs/integrate/workloads.md").BlockWith(t, "workload_claims:"), "clients:\n")

	stack := harness.New(t, &harness.Options{
		Audit: true, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true,
		Clients: entries + `issuers:
  - {name: github, issuer: "` + github + `", jwks: ` + jwks + `}
  - {name: prod-cluster, issuer: "` + cluster + `", jwks: ` + jwks + "}\n",
	})

	signet, a := stack.Signet(0), newAuditor(t, stack)
	pod := map[string]any{"namespace": "shop", "serviceaccount": map[string]string{"name": "web"}}

	for _, c := range []struct{ jwt, want map[string]any }{
		{
			jwt:  map[string]any{"iss": github, "repository_owner_id": "123456", "repository": "acme/shop", "repository_id": "456789", "ref": "refs/heads/main", "event_name": "push"},
			want: map[string]any{"sub": "ci", "repository": "acme/shop", "repository_id": "456789", "ref": "refs/heads/main", "event_name": "push", "repository_owner_id": nil},
		},
		{
			jwt:  map[string]any{"iss": cluster, "kubernetes.io": pod},
			want: map[string]any{"sub": "shop-pods", "namespace": "shop", "service_account": "web"},
		},
	} {
		maps.Copy(c.jwt, map[string]any{"sub": "workload", "aud": signet.URL, "exp": time.Now().Add(5 * time.Minute).Unix()})
		token := signet.PostAssertion(t, harness.SignJWT(t, key, c.jwt)).Want(t, http.StatusOK).String(t, "access_token")
		for name, want := range c.want {
			if got := harness.Claims(t, token)[name]; got != want {
				t.Errorf("%s: got %s %v, want %v", c.want["sub"], name, got, want)
			}
		}
		var trace any
		if code := a.run(t, token, &trace, "trace", "-", "--vault-log", a.copyLog(t)); code != exitClean {
			t.Errorf("%s: got exit code %d, want a signed token: %v", c.want["sub"], code, trace)
		}
	}

	a.wantClean(t, "two workloads")
}
