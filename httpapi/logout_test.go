package httpapi_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"signet/audit"
	"signet/clients/assertion"
	"signet/httpapi"
	"signet/testutil"
	"signet/testutil/expect"
)

// A logoutBackend fakes token verification and Redis for the logout queue. Its logout tokens are just
// user names, which cannot be verified until repairTime has passed. Names starting with "forged-" are
// then rejected. Names starting with "hanging-" can never be verified, and a retry takes all its time.
type logoutBackend struct {
	httpapi.TokenService

	repairedAt time.Time

	mu      sync.Mutex
	waited  map[string]time.Duration // at the last verification
	applied map[string]bool
}

const repairTime = time.Minute

type logoutVerifier struct {
	httpapi.Assertions

	backend *logoutBackend
}

func (v logoutVerifier) VerifyLogout(ctx context.Context, user string, waited time.Duration) (assertion.Logout, error) {
	hanging := strings.HasPrefix(user, "hanging-")
	if hanging && waited > 0 {
		<-ctx.Done()
	}

	b := v.backend
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waited[user] = waited
	if hanging || time.Now().Before(b.repairedAt) {
		return assertion.Logout{}, assertion.ErrUnavailable
	}
	if strings.HasPrefix(user, "forged-") {
		return assertion.Logout{}, &assertion.ValidationError{Reason: "unknown signing key"}
	}
	return assertion.Logout{Subject: user, Revocations: []assertion.LoginRevocation{{Name: user}}}, nil
}

func (b *logoutBackend) Logout(ctx context.Context, l assertion.Logout, _ audit.Record) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.applied[l.Subject] = true
	return nil
}

// A logoutFixture runs a server that retries queued logouts. It must be used inside a
// synctest bubble.
type logoutFixture struct {
	*logoutBackend

	t      *testing.T
	public http.Handler
	log    *testutil.LogBuffer
	stop   func()
}

func newLogoutFixture(t *testing.T) *logoutFixture {
	f := &logoutFixture{t: t, log: &testutil.LogBuffer{}, logoutBackend: &logoutBackend{
		repairedAt: time.Now().Add(repairTime),
		waited:     map[string]time.Duration{},
		applied:    map[string]bool{},
	}}
	server := httpapi.New(httpapi.Config{
		Issuer: issuerURL, Service: f.logoutBackend, Assertions: logoutVerifier{backend: f.logoutBackend},
		Deadline: time.Second, Logger: slog.New(slog.NewJSONHandler(f.log, nil)),
	})
	f.public = server.Public()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = server.RetryLogouts(ctx) })
	f.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(f.stop)
	return f
}

// queue sends n logout requests from an address, in which # stands for the request's number, and checks
// that each one receives a 503.
func (f *logoutFixture) queue(prefix string, n int, from string) {
	f.t.Helper()
	for i := range n {
		w := httptest.NewRecorder()
		r := request(http.MethodPost, "/oauth2/logout", encodeForm("logout_token", fmt.Sprint(prefix, i)))
		r.RemoteAddr = strings.ReplaceAll(from, "#", strconv.Itoa(i))
		f.public.ServeHTTP(w, r)
		if w.Code != http.StatusServiceUnavailable {
			f.t.Fatalf("got status %d, want 503: %s", w.Code, w.Body)
		}
	}
}

// wantAfter waits for d and then checks how many logouts are applied.
func (f *logoutFixture) wantAfter(d time.Duration, applied int) {
	f.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.applied) != applied {
		f.t.Errorf("got %d logouts applied, want %d", len(f.applied), applied)
	}
}

func (f *logoutFixture) wantLogged(text string, want int) {
	f.t.Helper()
	if got := strings.Count(f.log.String(), text); got != want {
		f.t.Errorf("logged %q %d times, want %d", text, got, want)
	}
}

const providerAddress, forgerAddress = "192.0.2.1:1", "192.0.2.2:1"

func TestUnverifiedLogoutWaitsUntilAcceptedOrRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLogoutFixture(t)
		f.queue("forged-", 1, forgerAddress)
		f.queue("user-", 1, providerAddress)

		f.wantAfter(repairTime-time.Second, 0)
		f.wantAfter(time.Second, 1)
		f.wantAfter(time.Minute, 1)
		f.stop()

		expect.Equal(t, "waited", f.waited, map[string]time.Duration{"forged-0": repairTime, "user-0": repairTime})
		f.wantLogged("dropping a logout token", 1)
	})
}

func TestFloodOfUnverifiedLogouts(t *testing.T) {
	const excess = 7
	for name, c := range map[string]struct {
		from        string
		wantApplied int
	}{
		"from another address":      {forgerAddress, 2},
		"from an IPv6 network":      {"[2001:db8::#]:1", 2},
		"through an unlisted proxy": {providerAddress, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newLogoutFixture(t)
				f.queue("before-", 1, providerAddress)
				f.queue("hanging-", httpapi.MaxUnverifiedLogouts-2+excess, c.from)
				f.queue("after-", 1, providerAddress)

				f.wantLogged("too many logouts are awaiting verification", excess)
				f.wantAfter(repairTime+2*assertion.MinRefetchInterval, c.wantApplied)
				f.stop()
				f.wantLogged("the replica is shutting down", httpapi.MaxUnverifiedLogouts-c.wantApplied)
			})
		})
	}
}

func TestLogoutSignedWithNewKey(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	session, _ := s.logIn("portal", s.okta.idToken("alice", time.Minute, nil)) // fetches the JWKS
	s.okta.rotateKey()
	s.logout(s.okta.logoutToken(0))
	s.startRetries()
	testutil.PollUntil(t, time.Minute, "the session is revoked", func() bool {
		return jsonBody(t, s.post("portal", "/oauth2/introspect", "token", session))["active"] == false
	})
}
