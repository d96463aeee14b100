package httpapi_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"signet/audit"
	"signet/clients/assertion"
	"signet/httpapi"
	"signet/testutil"
)

// A logoutBackend fakes token verification and Redis for the logout queue. Its logout
// tokens are just user names. Names starting with "new-" cannot be verified until
// keyKnownAt. Names starting with "forged-" can never be verified.
type logoutBackend struct {
	httpapi.TokenService

	keyKnownAt time.Time

	mu            sync.Mutex
	verifications map[string]int
	applied       map[string]bool
}

type logoutVerifier struct {
	httpapi.Assertions

	backend *logoutBackend
}

func (v logoutVerifier) VerifyLogout(_ context.Context, user string) (assertion.Logout, error) {
	b := v.backend
	b.mu.Lock()
	defer b.mu.Unlock()
	b.verifications[user]++
	if strings.HasPrefix(user, "forged-") || strings.HasPrefix(user, "new-") && time.Now().Before(b.keyKnownAt) {
		return assertion.Logout{}, assertion.ErrUnavailable
	}
	return assertion.Logout{Subject: user, Revocations: []assertion.LoginRevocation{{Name: user}}}, nil
}

func (b *logoutBackend) Logout(_ context.Context, l assertion.Logout, _ audit.Record) error {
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
		keyKnownAt:    time.Now().Add(assertion.MinRefetchInterval),
		verifications: map[string]int{}, applied: map[string]bool{},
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

// queue sends n logout requests and checks that each one receives a 503.
func (f *logoutFixture) queue(prefix string, n int) {
	f.t.Helper()
	for i := range n {
		w := httptest.NewRecorder()
		f.public.ServeHTTP(w, request(http.MethodPost, "/oauth2/logout", encodeForm("logout_token", fmt.Sprint(prefix, i))))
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

func TestUnverifiedLogoutIsRetriedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLogoutFixture(t)
		f.queue("forged-", 1)
		f.queue("new-", 1)
		f.wantAfter(assertion.MinRefetchInterval+time.Second, 1)
		f.wantAfter(time.Hour, 1)
		f.stop()
		if want := map[string]int{"forged-0": 2, "new-0": 2}; !maps.Equal(f.verifications, want) {
			t.Errorf("got verifications %v, want %v", f.verifications, want)
		}
		f.wantLogged("dropping a logout token", 1)
	})
}

func TestQueueOfUnverifiedLogoutsIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLogoutFixture(t)
		f.queue("forged-first-", 1)
		synctest.Wait() // the retry loop dequeues this logout and holds it
		f.queue("forged-", httpapi.MaxUnverifiedLogouts+7)
		f.wantLogged("will not be retried", 7)
		f.stop()
		f.wantLogged("dropping a logout token", httpapi.MaxUnverifiedLogouts+1)
	})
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
