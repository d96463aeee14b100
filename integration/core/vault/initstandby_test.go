package vault_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// TestInitThroughLaggingStandby runs `signet init` through a Vault standby node that sees
// each write only after a delay. The command must complete on its first run, and must
// disable the AppRole lockout.
func TestInitThroughLaggingStandby(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)

	for name, c := range map[string]struct {
		lookupLags   bool
		wantRejected []string
	}{
		"one standby": {lookupLags: true, wantRejected: []string{"no handler for route", "no mount entry found", "permission denied"}},
		// Behind a load balancer, a SecretID lookup can succeed on one node and the login
		// can then reach a node that has not seen the SecretID yet.
		"several standbys": {wantRejected: []string{"invalid role or secret ID"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			vault, redis := harness.NewVault(t), harness.NewRedis(t)
			vault.EnableAudit(t)
			standby := newLaggingStandby(t, vault, c.lookupLags)

			out := harness.Command{VaultToken: vault.RootToken}.Run(t, "init", "--dir", t.TempDir(),
				"--issuer", "http://"+harness.FreeAddr(t), "--vault", standby.URL, "--redis", redis.Addr).Want(t, 0, " checks passed").Output()
			if strings.Contains(out, "lockout") || strings.Contains(out, "not checked") {
				t.Errorf("the setup or its check is incomplete:\n%s", out)
			}

			standby.Close()
			for _, message := range c.wantRejected {
				if standby.rejections[message] == 0 {
					t.Errorf("the standby never responded with %q: got %v", message, standby.rejections)
				}
			}

			const lockoutThreshold = 5 // Vault's default
			failedLogins := standby.rejections["invalid role or secret ID"]
			if failedLogins >= lockoutThreshold || c.lookupLags && failedLogins > 0 {
				t.Errorf("too many failed logins: %d", failedLogins)
			}
		})
	}
}

// standbyLag is how long a laggingStandby takes to see a write.
const standbyLag = time.Second

// A laggingStandby is a proxy that forwards requests to Vault. If a request depends on a
// recent write, the proxy rejects it instead, as an OpenBao standby does.
type laggingStandby struct {
	*httptest.Server

	activeNode *httputil.ReverseProxy
	lookupLags bool // whether SecretID lookups lag too

	mu         sync.Mutex
	writtenAt  map[string]time.Time // time of the last write, by path, SecretID or token
	rejections map[string]int       // number of rejections, by error message
}

func newLaggingStandby(t *testing.T, vault *harness.Vault, lookupLags bool) *laggingStandby {
	t.Helper()
	s := &laggingStandby{lookupLags: lookupLags, writtenAt: map[string]time.Time{}, rejections: map[string]int{}}
	s.activeNode = testutil.Forward(t, vault.Addr)
	s.activeNode.ModifyResponse = s.recordWrite
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

// peekJSON decodes body into out, ignoring errors, and replaces body so that it can be read
// again.
func peekJSON(body *io.ReadCloser, out any) {
	text, _ := io.ReadAll(*body) // a truncated body fails the request later
	_ = (*body).Close()
	*body = io.NopCloser(bytes.NewReader(text))
	_ = json.Unmarshal(text, out)
}

func (s *laggingStandby) recordWrite(resp *http.Response) error {
	if resp.Request.Method == http.MethodGet || resp.StatusCode >= http.StatusBadRequest {
		return nil
	}
	var body struct{ Auth, Data map[string]any }
	peekJSON(&resp.Body, &body)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, created := range []any{resp.Request.URL.Path, body.Auth["client_token"], body.Data["secret_id"]} {
		if key, ok := created.(string); ok {
			s.writtenAt[key] = time.Now()
		}
	}
	return nil
}

func (s *laggingStandby) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status, message := s.staleResponse(r)
	if status == 0 {
		s.activeNode.ServeHTTP(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, `{"errors": [%q]}`, message)
}

// staleResponse returns the error that a lagging standby would return for r. The status is
// zero if the standby has seen every write that r depends on.
func (s *laggingStandby) staleResponse(r *http.Request) (status int, message string) {
	var body struct {
		SecretID string `json:"secret_id"`
	}
	peekJSON(&r.Body, &body)
	s.mu.Lock()
	defer s.mu.Unlock()
	unseen := func(key string) bool { return time.Since(s.writtenAt[key]) < standbyLag }
	p := r.URL.Path

	switch {
	case unseen(r.Header.Get("X-Vault-Token")):
		status, message = http.StatusForbidden, "permission denied"
	case strings.HasPrefix(p, "/v1/transit/") && unseen("/v1/sys/mounts/transit"),
		strings.HasPrefix(p, "/v1/auth/approle/") && unseen("/v1/sys/auth/approle"):
		status, message = http.StatusNotFound, "no handler for route"
	case path.Base(p) == "tune" && unseen(path.Dir(p)):
		status, message = http.StatusBadRequest, "no mount entry found"
	case path.Base(p) == "login" && unseen(body.SecretID):
		status, message = http.StatusBadRequest, "invalid role or secret ID"
	case path.Base(p) == "lookup" && unseen(body.SecretID) && s.lookupLags,
		r.Method == http.MethodGet && (unseen(p) || path.Base(p) == "role-id" && unseen(path.Dir(p))):
		status, message = http.StatusNotFound, "not found"
	default:
		return 0, ""
	}

	s.rejections[message]++
	return status, message
}
