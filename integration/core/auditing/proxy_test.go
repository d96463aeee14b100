package auditing_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
)

// proxyVault rewrites a configuration so that the replica sends its Vault requests to handle.
func proxyVault(t *testing.T, config string, handle func(w http.ResponseWriter, r *http.Request, forward http.Handler)) string {
	t.Helper()
	address := vaultAddress.FindStringSubmatch(config)[1]
	return strings.Replace(config, address, testutil.Intercept(t, address, handle), 1)
}

// TestProxyRejectsHeadsLikeAnOutage checks that a replica signs behind a proxy whose rejection of
// X-Correlation-Id cannot be told from a failure of Vault, and that the audit finds nothing but the
// missing heads. The proxy inspects only the requests for the transit engine.
func TestProxyRejectsHeadsLikeAnOutage(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // in a container, Vault would log a different address

	for name, reject := range map[string]http.HandlerFunc{
		"server error":      func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) },
		"closed connection": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"error in Vault's format": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"errors":["permission denied"]}`, http.StatusForbidden)
		},
		"no response": func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice that the client has left
			<-r.Context().Done()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			behindProxy := func(config string) string {
				return proxyVault(t, config, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
					if r.Header["X-Correlation-Id"] != nil && strings.HasPrefix(r.URL.Path, "/v1/transit/") {
						reject(w, r)
						return
					}
					forward.ServeHTTP(w, r)
				})
			}

			stack := harness.New(t, &harness.Options{Audit: true, Times: &steadyKeyTimes, LogLevel: "warn", RetryOn503: true, EditConfig: behindProxy})
			issueOnEachReplica(t, stack)
			a := newAuditor(t, stack)
			got, _ := a.reconcile(t, a.copyLog(t), a.copyRecords(t))
			if len(got.Findings) == 0 {
				t.Error("batches without heads are clean")
			}
			for _, f := range got.Findings {
				if !strings.HasPrefix(f.RequestID, "heads:") {
					t.Errorf("got the finding %+v, want only missing heads", f)
				}
			}
			if got := stack.Signet(0).Log(); !strings.Contains(got, "signing without heads") {
				t.Errorf("the replica did not warn about the proxy:\n%s", got)
			}
		})
	}
}
