package assertion_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/clients/assertion"
	"signet/testutil"
	"signet/testutil/clocktest"
	"signet/testutil/pemtest"
)

func TestKeySourceIsBelievedIfItParses(t *testing.T) {
	t.Parallel()
	key := newKeyPair(t, "1")
	weak, err := ecdsa.GenerateKey(elliptic.P224(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys, keyPEM, weakPEM := jwkSet(t, key), pemtest.Public(t, key.private.Public()), pemtest.Public(t, weak.Public())

	for name, test := range map[string]struct {
		text string
		want error
	}{
		"empty set":              {`{"keys": []}`, assertion.ErrUnavailable},
		"only an encryption key": {strings.Replace(keys, `"kty"`, `"use":"enc","kty"`, 1), assertion.ErrUnavailable},
		"only a weak PEM key":    {weakPEM, assertion.ErrUnavailable},

		"empty file":                     {"", nil},
		"error in JSON":                  {`{"error": "try again"}`, nil},
		"null":                           {`{"keys": null}`, nil},
		"truncated set":                  {keys[:40], nil},
		"damaged PEM key":                {"-----BEGIN PUBLIC KEY-----\nMFkw\n-----END PUBLIC KEY-----\n", nil},
		"weak PEM key added":             {weakPEM + keyPEM, nil},
		"truncated after a weak PEM key": {weakPEM + keyPEM[:40], nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				path := testutil.TempFile(t, "keys", keys)
				source := `{file: "` + path + `"}`
				v := newVerifier(t, clientsFile(source, source), nil)
				cached := key.sign(t, serviceAccountClaims(time.Now()))
				verifyWith := func(step, text string, want error) {
					t.Helper()
					testutil.WriteFile(t, path, text)
					time.Sleep(time.Minute)
					if _, err := v.Verify(t.Context(), cached, ""); !errors.Is(err, want) {
						t.Errorf("workload, %s: got %v, want %v", step, err, want)
					}
					if _, err := v.Verify(t.Context(), key.sign(t, privateKeyJWTClaims(time.Now(), step)), ""); !errors.Is(err, want) {
						t.Errorf("private_key_jwt, %s: got %v, want %v", step, err, want)
					}
				}

				verifyWith("at first", keys, nil)
				verifyWith("after the change", test.text, test.want)
				verifyWith("damaged afterward", "damaged", test.want)
				verifyWith("restored", keys, nil)
			})
		})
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
