package vaultapi_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/vaultkeys/vaultapi"
)

// A Conn reads its SecretID's expiry from the login response and retains the expiry after
// logins start failing. It logs an alarm at login if the expiry is less than a week away.
func TestSecretIDExpiry(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		expiresIn time.Duration // zero if the metadata has no expiry
		wantAlarm bool
	}{
		"unknown":       {expiresIn: 0, wantAlarm: false},
		"in eight days": {expiresIn: 8 * day, wantAlarm: false},
		"in six days":   {expiresIn: 6 * day, wantAlarm: true},
		"expired":       {expiresIn: -day, wantAlarm: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				vault := newFakeVault()
				vault.grant("hvs.x", 0, 0)
				want := time.Time{}
				metadata := "{}"
				if c.expiresIn != 0 {
					want = time.Now().Add(c.expiresIn).UTC().Truncate(time.Second)
					metadata = fmt.Sprintf(`{"role_name":"signet-issuer",%q:%q}`, vaultapi.SecretIDExpiryKey, want.Format(time.RFC3339))
				}
				vault.intercept(loginPath, func(*http.Request) *http.Response {
					return okResponse(`{"auth":{"client_token":"hvs.x","lease_duration":3600,"metadata":` + metadata + `}}`)
				})
				conn := connect(t, vault, appRole(), nil)
				if expiry := conn.SecretIDExpiry(); !expiry.IsZero() {
					t.Errorf("before login: got expiry %s, want zero", expiry)
				}
				conn.mustRead(t)
				if expiry := conn.SecretIDExpiry(); !expiry.Equal(want) {
					t.Errorf("got expiry %s, want %s", expiry, want)
				}
				if alarm := strings.Contains(conn.log.String(), "alarm=secret_id_ends"); alarm != c.wantAlarm {
					t.Errorf("alarm = %t, want %t:\n%s", alarm, c.wantAlarm, conn.log)
				}
				if named := strings.Contains(conn.log.String(), secretIDAdvice.Replace); named != c.wantAlarm {
					t.Errorf("names the command = %t, want %t:\n%s", named, c.wantAlarm, conn.log)
				}

				vault.revokeAll()
				vault.intercept(loginPath, func(*http.Request) *http.Response {
					return errorResponse(http.StatusBadRequest, "invalid role or secret ID")
				})
				if err := conn.read(t); !errors.Is(err, vaultapi.ErrLoginRejected) {
					t.Errorf("got %v, want ErrLoginRejected", err)
				}
				if expiry := conn.SecretIDExpiry(); !expiry.Equal(want) {
					t.Errorf("after a rejected login: got expiry %s, want %s", expiry, want)
				}
			})
		})
	}
}

func TestList(t *testing.T) {
	t.Parallel()
	vault := newFakeVault()
	conn := connect(t, vault, appRole(), nil)
	vault.intercept("/names", func(r *http.Request) *http.Response {
		if r.Method != http.MethodGet || r.URL.RawQuery != "list=true" {
			return errorResponse(http.StatusMethodNotAllowed, "unsupported operation")
		}
		return okResponse(`{"data":{"keys":["a","b"]}}`)
	})
	if names, err := conn.List(t.Context(), "some/names"); err != nil || !slices.Equal(names, []string{"a", "b"}) {
		t.Errorf("List() = %v, %v; want [a b]", names, err)
	}
	vault.intercept("/names", func(*http.Request) *http.Response { return newResponse(http.StatusNotFound, `{"errors":[]}`) })
	if names, err := conn.List(t.Context(), "some/names"); !errors.Is(err, vaultapi.ErrNotFound) || names != nil {
		t.Errorf("List() of an empty path = %v, %v; want ErrNotFound", names, err)
	}
}

// Wrap and Unwrap succeed on valid responses, and Wrap's errors never contain the secret.
func TestWrap(t *testing.T) {
	t.Parallel()
	vault := newFakeVault()
	conn := connect(t, vault, appRole(), nil)
	vault.intercept("sys/wrapping/wrap", func(r *http.Request) *http.Response {
		return okResponse(fmt.Sprintf(`{"data":null,"wrap_info":{"token":"wrapped for %s","ttl":10}}`, r.Header.Get("X-Vault-Wrap-TTL")))
	})
	secrets := map[string]string{"secret_id": secretID}
	if token, err := conn.Wrap(t.Context(), secrets, time.Hour); err != nil || token != "wrapped for 1h0m0s" {
		t.Errorf("Wrap() = %q, %v; want a token wrapped for 1h", token, err)
	}
	for status, body := range map[int]string{
		http.StatusBadRequest: `{"errors":["bad ` + secretID + `"]}`,
		http.StatusOK:         `{"data":{}}`, // response has no wrapping token
	} {
		vault.intercept("sys/wrapping/wrap", func(*http.Request) *http.Response { return newResponse(status, body) })
		token, err := conn.Wrap(t.Context(), secrets, time.Hour)
		if err == nil || token != "" {
			t.Fatalf("status %d: Wrap() = %q, %v; want an error", status, token, err)
		}
		wantNoSecret(t, "the error", err.Error())
	}

	var wrapped struct {
		Value string `json:"value"` // fakeVault returns "x" for most paths
	}
	vault.grant("hvs.wrapping", 0, 0)
	if err := conn.Unwrap(t.Context(), "hvs.wrapping", &wrapped); err != nil || wrapped.Value != "x" {
		t.Errorf("Unwrap() = %+v, %v; want value x", wrapped, err)
	}
}
