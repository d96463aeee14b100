package vaultapi_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

func TestHeldRequestFailsOnce(t *testing.T) {
	for name, out := range map[string]any{"no data expected": nil, "data expected": &struct{}{}} {
		t.Run(name, func(t *testing.T) {
			vault := newFakeVault()
			vault.intercept(allowedPath, func(*http.Request) *http.Response {
				return okResponse(`{"request_id":"r","data":null,"wrap_info":{"token":"hvs.pending","accessor":"a","ttl":86400}}`)
			})
			_, err := connect(t, vault, appRole(), nil).Write(t.Context(), allowedPath, nil, out)
			// Callers retry after an outage, and skip optional steps after a denial.
			if !errors.Is(err, vaultapi.ErrNeedsApproval) {
				t.Fatalf("got %v, want ErrNeedsApproval", err)
			}
			expect.Equal(t, "is ErrUnavailable", errors.Is(err, vaultapi.ErrUnavailable), false)
			expect.Equal(t, "is ErrPermissionDenied", errors.Is(err, vaultapi.ErrPermissionDenied), false)
			wantNoSecret(t, "the error", err.Error())
			if n := vault.count(allowedPath); n != 1 {
				t.Errorf("sent %d requests, want 1", n)
			}
		})
	}
}

func TestRequestHeldWithoutWrappingToken(t *testing.T) {
	const empty = `{"request_id":"r","data":null,"wrap_info":null,"warnings":null,"auth":null}`
	for _, test := range []struct {
		path, body string
		want       error
	}{
		{"transit/keys/k/rotate", empty, vaultapi.ErrNeedsApproval},
		{"transit/keys/k/config", empty, vaultapi.ErrNeedsApproval},
		{"transit/keys/k/trim", empty, vaultapi.ErrNeedsApproval},
		{"auth/approle/role/r/secret-id-accessor/destroy", empty, vaultapi.ErrNeedsApproval},
		{"auth/token/revoke-accessor", empty, vaultapi.ErrNeedsApproval},
		{"auth/token/revoke-accessor", `{"data":null,"warnings":["No token found with this accessor"]}`, nil},
		{"transit/keys/k/config", `{"data":{"latest_version":2}}`, nil},
		{"auth/jwt/role/r", empty, nil},
	} {
		vault := newFakeVault()
		vault.intercept(test.path, func(*http.Request) *http.Response { return okResponse(test.body) })
		if _, err := connect(t, vault, appRole(), nil).Write(t.Context(), test.path, nil, nil); !errors.Is(err, test.want) {
			t.Errorf("%s with the response %s: got %v, want %v", test.path, test.body, err, test.want)
		}
	}
}

func TestFirstLookupWaitsForLaggingNode(t *testing.T) {
	for name, test := range map[string]struct {
		lag      time.Duration
		wrapping bool
		want     error
	}{
		"brief lag":      {lag: 300 * time.Millisecond},
		"persistent lag": {lag: time.Hour, want: vaultapi.ErrUnavailable},
		"wrapping token": {lag: 300 * time.Millisecond, wrapping: true, want: vaultapi.ErrLoginRejected},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				vault := newFakeVault()
				vault.grant("hvs.new", time.Hour, time.Hour)

				vault.interceptor = func(r *http.Request) *http.Response {
					needsToken := test.wrapping || strings.HasSuffix(r.URL.Path, lookupPath)
					switch {
					case needsToken && time.Since(start) < test.lag:
						return errorResponse(http.StatusPreconditionFailed, "required index state not present")
					case test.wrapping:
						return okResponse(`{"data":{"creation_path":"auth/token/create"}}`)
					}

					return nil
				}

				err := connect(t, vault, vaultapi.Token(staticValue("hvs.new")), nil).read(t)
				if !errors.Is(err, test.want) || time.Since(start) > 2*time.Second {
					t.Errorf("got %v after %v, want %v within the request timeout", err, time.Since(start), test.want)
				}
				if test.wrapping && vault.count(lookupPath) > 0 {
					t.Error("the wrapping token was spent")
				}
			})
		})
	}
}

// Commands allow a request more time than they wait for their first response.
func TestPersistentLagIsReportedBeforeCommandGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		vault := newFakeVault()
		vault.interceptor = func(*http.Request) *http.Response {
			return errorResponse(http.StatusPreconditionFailed, "required index state not present")
		}
		c := connect(t, vault, vaultapi.Token(staticValue("hvs.new")), func(c *vaultapi.Config) { c.Timeout = 30 * time.Second })
		start := time.Now()
		failure, ok := errors.AsType[*vaultapi.Error](c.read(t))
		if !ok {
			t.Fatal("got no *vaultapi.Error")
		}
		expect.Equal(t, "status", failure.Status, http.StatusPreconditionFailed)
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("took %v, want at most 5s", took)
		}
	})
}
