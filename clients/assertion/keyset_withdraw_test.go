package assertion_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/clients/assertion"
	"signet/testutil"
	"signet/testutil/clocktest"
	"signet/testutil/pemtest"
)

// A badSource is a text without usable keys.
type badSource struct {
	text      string
	withdraws bool // even if a server sends it
}

func badSources(t *testing.T, key keyPair) map[string]badSource {
	t.Helper()
	weak, err := ecdsa.GenerateKey(elliptic.P224(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys, keyPEM, weakPEM := jwkSet(t, key), pemtest.Public(t, key.private.Public()), pemtest.Public(t, weak.Public())

	return map[string]badSource{
		"empty set":              {`{"keys": []}`, true},
		"only an encryption key": {strings.Replace(keys, `"kty"`, `"use":"enc","kty"`, 1), true},
		"only a weak PEM key":    {weakPEM, true},

		"empty":                          {"", false},
		"commented out":                  {"# " + strings.ReplaceAll(keyPEM, "\n", "\n# "), false},
		"error in JSON":                  {`{"error": "try again"}`, false},
		"null":                           {`{"keys": null}`, false},
		"truncated set":                  {keys[:40], false},
		"damaged PEM key":                {"-----BEGIN PUBLIC KEY-----\nMFkw\n-----END PUBLIC KEY-----\n", false},
		"weak PEM key added":             {weakPEM + keyPEM, false},
		"truncated after a weak PEM key": {weakPEM + keyPEM[:40], false},
	}
}

func TestKeyFileHasOnlyWhatCanBeRead(t *testing.T) {
	t.Parallel()
	key := newKeyPair(t, "1")
	changes := map[string]func(path string) error{"deleted": os.Remove}
	for name, source := range badSources(t, key) {
		changes[name] = func(path string) error { return os.WriteFile(path, []byte(source.text), 0o600) }
	}

	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				path := testutil.TempFile(t, "keys", jwkSet(t, key))
				source := `{file: "` + path + `"}`
				v := newVerifier(t, clientsFile(source, source), nil)
				cached := key.sign(t, serviceAccountClaims(time.Now()))
				verify := func(step string, want error) {
					t.Helper()
					time.Sleep(2 * time.Second)
					if _, err := v.Verify(t.Context(), cached, ""); !errors.Is(err, want) {
						t.Errorf("workload, %s: got %v, want %v", step, err, want)
					}
					if _, err := v.Verify(t.Context(), key.sign(t, privateKeyJWTClaims(time.Now(), step)), ""); !errors.Is(err, want) {
						t.Errorf("private_key_jwt, %s: got %v, want %v", step, err, want)
					}
				}
				verify("at first", nil)

				if err := change(path); err != nil {
					t.Fatal(err)
				}
				verify("after the change", assertion.ErrUnavailable)

				testutil.WriteFile(t, path, jwkSet(t, key))
				verify("restored", nil)
			})
		})
	}
}

func TestKeyServerIsBelievedIfItsResponseParses(t *testing.T) {
	t.Parallel()
	key := newKeyPair(t, "1")
	for name, source := range badSources(t, key) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, clock := newKeyServer(t, jwkSet(t, key)), clocktest.New(time.Now())
			v := newVerifier(t, server.clientsFile(""), withClock(clock.Now))
			if _, err := v.Verify(t.Context(), key.sign(t, server.jobClaims(clock.Now())), ""); err != nil {
				t.Fatal(err)
			}

			server.publish(source.text, http.StatusOK)
			clock.Advance(time.Hour)
			_, _ = v.Verify(t.Context(), newKeyPair(t, "2").sign(t, server.jobClaims(clock.Now())), "") // waits for the fetch
			_, err := v.Verify(t.Context(), key.sign(t, server.jobClaims(clock.Now())), "")

			var want error
			if source.withdraws {
				want = assertion.ErrUnavailable
			}
			if !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

func TestKeysAreWithdrawnOnceTheirDocumentStaysGone(t *testing.T) {
	t.Parallel()
	const jwks, discovery = "/keys", "/.well-known/openid-configuration"
	key, unknown := newKeyPair(t, "1"), newKeyPair(t, "2")

	for name, c := range map[string]struct {
		path      string
		statuses  []int // of fetches that are 30 seconds apart
		withdrawn bool
	}{
		"404 for a minute":       {jwks, []int{404, 404, 404}, true},
		"410 for a minute":       {jwks, []int{410, 410, 410}, true},
		"no discovery document":  {discovery, []int{404, 404, 404}, true},
		"outage after deletion":  {jwks, []int{404, 404, 404, 503}, true},
		"short 404":              {jwks, []int{404, 404}, false},
		"two deployments":        {jwks, []int{404, 404, 200, 404, 404}, false},
		"404 around an outage":   {jwks, []int{404, 502, 502, 404}, false},
		"outage":                 {jwks, []int{503, 503, 503}, false},
		"rejected credentials":   {jwks, []int{403, 403, 403}, false},
		"document that returned": {jwks, []int{404, 404, 404, 200}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var status atomic.Int64
			keys := jwkSet(t, key)
			server := &keyServer{Server: httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if code := int(status.Load()); code != 0 && r.URL.Path == c.path {
					w.WriteHeader(code)
				}
				if r.URL.Path == jwks {
					_, _ = fmt.Fprint(w, keys)
					return
				}
				_, _ = fmt.Fprintf(w, `{"issuer": "http://%[1]s", "jwks_uri": "http://%[1]s/keys"}`, r.Host)
			}))}
			t.Cleanup(server.Close)
			clock := clocktest.New(time.Now())
			v := newVerifier(t, server.clientsFile(""), withClock(clock.Now))
			token := key.sign(t, server.jobClaims(clock.Now()))
			if _, err := v.Verify(t.Context(), token, ""); err != nil {
				t.Fatal(err)
			}

			for _, code := range c.statuses {
				status.Store(int64(code))
				clock.Advance(30 * time.Second)
				_, _ = v.Verify(t.Context(), unknown.sign(t, server.jobClaims(clock.Now())), "") // waits for the fetch
			}
			_, err := v.Verify(t.Context(), token, "")

			var want error
			if c.withdrawn {
				want = assertion.ErrUnavailable
			}
			if !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

// After the first 404, a known key's tokens must not have to wait five minutes for the next fetch.
func TestGoneDocumentIsFetchedAgainSoon(t *testing.T) {
	t.Parallel()
	key := newKeyPair(t, "1")
	server, clock := newKeyServer(t, jwkSet(t, key)), clocktest.New(time.Now())
	v := newVerifier(t, server.clientsFile(""), withClock(clock.Now))
	verify := func(key keyPair) error {
		_, err := v.Verify(t.Context(), key.sign(t, server.jobClaims(clock.Now())), "")
		return err
	}
	if err := verify(key); err != nil {
		t.Fatal(err)
	}

	server.publish("", http.StatusNotFound)
	clock.Advance(assertion.MinRefetchInterval)
	_ = verify(newKeyPair(t, "2")) // waits for the fetch
	clock.Advance(time.Minute)

	if verify(key) == nil {
		t.Error("the first token after the minute was accepted")
	}
}

// The outage's warning says that the cached keys are in use, so it must not be the last word.
func TestWithdrawalDuringOutageIsLogged(t *testing.T) {
	t.Parallel()
	server := newKeyServer(t, "<html>")
	clock := clocktest.New(time.Now())
	var log strings.Builder
	v := newVerifier(t, server.clientsFile(""), func(c *assertion.Config) {
		c.Now = clock.Now
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	})
	token := newKeyPair(t, "1").sign(t, server.jobClaims(clock.Now()))

	for range 3 {
		if _, err := v.Verify(t.Context(), token, ""); !errors.Is(err, assertion.ErrUnavailable) {
			t.Fatalf("got %v, want ErrUnavailable", err)
		}
		server.publish(`{"keys": []}`, http.StatusOK)
		clock.Advance(assertion.MinRefetchInterval)
	}

	if n := strings.Count(log.String(), "cached keys are withdrawn"); n != 1 {
		t.Errorf("the withdrawal was logged %d times, want once:\n%s", n, &log)
	}
}
