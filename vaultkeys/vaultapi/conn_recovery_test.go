package vaultapi_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/vaultkeys/vaultapi"
)

const keyPath = "transit/keys/es"

// A balancer simulates a TCP load balancer. Connections that were opened before repaired is
// set lead to a failing node for as long as they last.
type balancer struct {
	repaired atomic.Bool
}

func (b *balancer) dial(t *testing.T, http2 bool, failing http.HandlerFunc) conn {
	t.Helper()
	type healthyKey struct{}
	srv := httptest.NewUnstartedServer(withRootToken(func(w http.ResponseWriter, r *http.Request) {
		if healthy, _ := r.Context().Value(healthyKey{}).(bool); healthy {
			serveOK(w, r)
			return
		}
		failing(w, r)
	}))
	srv.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, healthyKey{}, b.repaired.Load())
	}
	srv.EnableHTTP2 = http2
	srv.StartTLS()
	t.Cleanup(srv.Close)
	return dial(t, srv.URL, func(c *vaultapi.Config) { c.CACert = caFile(t, srv) })
}

func failWith(status int, message string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, errorBody(message))
	}
}

// The connection of a request in flight must survive, but must not be used again.
func TestLeavesNodeThatCannotServe(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		var b balancer
		arrived, release := make(chan struct{}), make(chan struct{})
		c := b.dial(t, http2, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				close(arrived)
				<-release
				serveOK(w, r)
				return
			}
			failWith(http.StatusServiceUnavailable, "Vault is sealed")(w, r)
		})

		var inFlight sync.WaitGroup
		inFlight.Go(func() {
			if _, err := c.Write(t.Context(), allowedPath, nil, nil); err != nil {
				t.Errorf("the request in flight failed: %v", err)
			}
		})

		<-arrived
		wantKinds(t, c.read(t), "sealed", "unavailable")
		b.repaired.Store(true)
		err := c.read(t)

		close(release)
		inFlight.Wait()
		if err := errors.Join(err, c.read(t)); err != nil {
			t.Errorf("server offers HTTP/2 = %t: %v", http2, err)
		}
	}
}

// A standby that cannot forward requests redirects them to the active node's api_addr.
func TestLeavesStandbyWhoseRedirectFails(t *testing.T) {
	for name, scheme := range map[string]string{"api_addr is the balancer": "https://", "api_addr is unusable": "http://"} {
		var b balancer
		c := b.dial(t, false, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", scheme+r.Host+r.URL.Path)
			w.WriteHeader(http.StatusTemporaryRedirect)
		})
		if c.read(t) == nil {
			t.Fatalf("%s: the standby served the request", name)
		}
		b.repaired.Store(true)
		if err := c.read(t); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWhichResponsesReplaceConnections(t *testing.T) {
	const html = "<html>" // the whole body, as from an ingress that no longer leads to Vault

	for _, c := range []struct {
		status  int
		message string
		want    bool
	}{
		{503, "Vault is sealed", true},
		{503, "no active Vault instance found", true},
		{500, "local node not active but active cluster node not found", true},
		{501, "Vault is not initialized", true},
		{472, "", true},
		{400, "path disabled in replication DR secondary mode", true},
		{400, "cannot write to readonly storage", true},
		{404, html, true},
		{302, html, true},
		{200, html, true},
		{400, "unable to decode input", false},
		{404, "", false},
		{412, "required index state not present", false},
		{429, html, false},
		{500, "transaction commit failed", false},
		{500, "requested version for signing is higher than the latest key version", false},
		{429, "rate limit quota exceeded", false},
		{403, "permission denied", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			vault := newFakeVault()
			vault.intercept(allowedPath, func(*http.Request) *http.Response {
				if c.message == html {
					return newResponse(c.status, html)
				}
				return errorResponse(c.status, c.message)
			})

			conn := connect(t, vault, appRole(), nil)
			pools := map[*http.Transport]bool{conn.Pool(): true}
			repeat(100*time.Millisecond, time.Minute, func() {
				_, _ = conn.Write(vaultapi.WithCallerRetries(t.Context()), allowedPath, nil, nil)
				pools[conn.Pool()] = true
			})
			want := 0
			if c.want {
				want = 12 // every five seconds, not at each of the 600 failures
			}
			if got := len(pools) - 1; got != want {
				t.Errorf("%d %s: replaced the connections %d times in a minute, want %d", c.status, c.message, got, want)
			}
		})
	}
}

// A response that a timeout cuts short says nothing about the node.
func TestTimeoutKeepsConnections(t *testing.T) {
	t.Parallel()
	c := dial(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		writePartialResponse(w)
		<-r.Context().Done()
	}), func(c *vaultapi.Config) { c.Timeout = 200 * time.Millisecond })
	before := c.Pool()
	if err := c.read(t); err == nil || c.Pool() != before {
		t.Errorf("got error %v and new connections = %t, want a timeout and the same connections", err, c.Pool() != before)
	}
}

func denied(*http.Request) *http.Response {
	return errorResponse(http.StatusForbidden, "permission denied")
}

func TestDeniedTokenIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		vault := newFakeVault()
		vault.ttl = 30 * time.Second // renewals must not erase the denials

		vault.intercept(keyPath, func(r *http.Request) *http.Response {
			if r.Header.Get("X-Vault-Token") != "hvs.token-4" { // the first after the role's repair
				return denied(r)
			}
			return nil
		})

		c := connect(t, vault, appRole(), nil)
		run(t, c)
		var err error
		poll := func() {
			c.mustRead(t) // not a transit request
			_, err = c.Read(t.Context(), keyPath, nil)
		}

		repeat(10*time.Second, 170*time.Second, poll)
		wantKinds(t, err, "denied")
		repeat(10*time.Second, 30*time.Second, poll)
		if err != nil {
			t.Errorf("after three minutes: %v", err)
		}
		repeat(10*time.Second, 5*time.Minute, poll)
		if n := c.Logins(); n != 4 {
			t.Errorf("got %d logins, want 4", n)
		}
	})
}

func TestLoginsAfterADenial(t *testing.T) {
	for name, c := range map[string]struct {
		workedBefore, supplied bool
		status                 int // of the transit request
		loginStatus            int // of later logins, unless they succeed
		want                   int // further login attempts in ten and a half minutes
	}{
		"never worked":       {status: 403, want: 1},
		"worked before":      {status: 403, workedBefore: true},
		"supplied token":     {status: 403, supplied: true},
		"not a denial":       {status: 404},
		"logins fail":        {status: 403, loginStatus: 503, want: 10},
		"SecretID is denied": {status: 403, loginStatus: 400, want: 1}, // more would lock out the role
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				vault := newFakeVault()
				creds, login := appRole(), loginPath
				if c.supplied {
					vault.grant("hvs.x", 0, 0)
					creds, login = vaultapi.Token(staticValue("hvs.x")), lookupPath
				}
				conn := connect(t, vault, creds, nil)
				run(t, conn)

				vault.update(func(v *fakeVault) {
					v.interceptor = func(r *http.Request) *http.Response {
						if strings.HasSuffix(r.URL.Path, keyPath) {
							return errorResponse(c.status, "no")
						}
						if strings.HasSuffix(r.URL.Path, loginPath) && c.loginStatus != 0 {
							return errorResponse(c.loginStatus, "invalid role or secret ID")
						}
						return nil
					}
				})

				_, _ = conn.Read(t.Context(), keyPath, nil)
				if c.workedBefore {
					_, _ = conn.Write(t.Context(), "transit/sign/es", nil, nil)
				}
				time.Sleep(630 * time.Second)

				conn.mustRead(t) // a failed login leaves the token in place
				if got := vault.count(login) - 1; got != c.want {
					t.Errorf("got %d further logins, want %d", got, c.want)
				}
			})
		})
	}
}

// slowPath delays the responses for one path.
type slowPath struct {
	*fakeVault
	path  string
	delay time.Duration
}

func (s slowPath) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, s.path) {
		select {
		case <-time.After(s.delay):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	return s.fakeVault.RoundTrip(r)
}

func TestLoginsAndRenewalsGetTenSeconds(t *testing.T) {
	for _, c := range []struct {
		path  string
		delay time.Duration
		want  bool
	}{
		{loginPath, 9 * time.Second, true},
		{loginPath, 11 * time.Second, false},
		{renewPath, 9 * time.Second, true},
		{allowedPath, 2500 * time.Millisecond, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			vault := newFakeVault()
			conn := connect(t, slowPath{vault, c.path, c.delay}, appRole(), nil)
			if conn.read(t) == nil {
				run(t, conn)
				time.Sleep(renewalWait)
			}
			if got := vault.count(c.path) > 0; got != c.want {
				t.Errorf("%s after %s: completed = %t, want %t", c.path, c.delay, got, c.want)
			}
		})
	}
}
