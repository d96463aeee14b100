package auditing_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"signet/integration/harness"
	"signet/testutil/expect"
)

// A standby imitates a Vault node that cannot forward signing requests, and redirects them
// to the active node instead.
type standby struct {
	t *testing.T
	// losesResponses makes the standby redirect only after the active node has signed.
	losesResponses bool

	redirects atomic.Int32
	token     atomic.Pointer[string] // the Vault token of the latest signing request
}

// editConfig rewrites a configuration so that the replica reaches Vault through s.
func (s *standby) editConfig(config string) string {
	address := vaultAddress.FindStringSubmatch(config)[1]
	return proxyVault(s.t, config, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if !strings.HasPrefix(r.URL.Path, "/v1/transit/sign/") {
			forward.ServeHTTP(w, r)
			return
		}
		if s.losesResponses {
			forward.ServeHTTP(httptest.NewRecorder(), r)
		}
		s.redirects.Add(1)
		s.token.Store(new(r.Header.Get("X-Vault-Token")))
		w.Header().Set("Location", address+r.URL.Path)
		w.WriteHeader(http.StatusTemporaryRedirect)
	})
}

// TestInsiderBehindStandby checks that a standby's redirects produce no findings, and that
// they do not cover for an insider on the replica's host who has a recorded token signed
// again with the replica's own Vault token.
func TestInsiderBehindStandby(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // in a container, Vault would log a different address
	for name, losesResponses := range map[string]bool{"redirects at once": false, "redirects after signing": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &standby{t: t, losesResponses: losesResponses}
			stack := harness.New(t, &harness.Options{Audit: true, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true, EditConfig: s.editConfig})
			const tokens = 60
			for range tokens {
				issueOnEachReplica(t, stack)
			}
			if n := s.redirects.Load(); n == 0 || n > tokens/2 { // the startup check accounts for several
				t.Errorf("got %d redirects for %d tokens, want most requests to go to the active node", n, tokens)
			}
			a := newAuditor(t, stack)
			a.wantClean(t, "before the insider")

			recorded := readTokenRecords(t, stack.Records(0))
			intent := recorded[len(recorded)-1]
			again := signRequest(1, signItem{Input: intent.Input, Reference: intent.JTI})
			theft := newInsider(stack, replicaAddress).do(t, *s.token.Load(), http.MethodPost, "transit/sign/"+signingRing, again).RequestID
			issueOnEachReplica(t, stack)

			vaultLog := a.copyLog(t) // copy the log first, so that the records cover every signature in it
			got, exitCode := a.reconcile(t, vaultLog, a.copyRecords(t))
			expect.Equal(t, "exit code", exitCode, exitFindings)
			if len(got.Findings) != 1 {
				t.Fatalf("got %+v, want one finding", got.Findings)
			}
			expect.Equal(t, "the finding's kind", got.first().Kind, "undeclared_signature")
			expect.Equal(t, "the finding's request ID", got.first().RequestID, theft)
		})
	}
}
