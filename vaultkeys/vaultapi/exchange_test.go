package vaultapi_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/internal/wait"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

var kindNames = map[error]string{
	vaultapi.ErrUnavailable: "unavailable", vaultapi.ErrPermissionDenied: "denied", vaultapi.ErrTokenInvalid: "token",
	vaultapi.ErrNotFound: "not found", vaultapi.ErrVersionRejected: "version", vaultapi.ErrBadRequest: "bad request",
	vaultapi.ErrSealed: "sealed", vaultapi.ErrLogin: "login", vaultapi.ErrRateLimited: "rate limited",
	vaultapi.ErrMalformed: "malformed", vaultapi.ErrNotMounted: "not mounted", vaultapi.ErrConflict: "conflict",
	vaultapi.ErrDeleted: "deleted",
}

// kinds returns the sorted names of the errors in kindNames that err matches.
func kinds(err error) []string {
	var names []string
	for kind, name := range kindNames {
		if errors.Is(err, kind) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// wantKinds checks that err matches exactly the named errors in kindNames.
func wantKinds(t testing.TB, err error, want ...string) {
	t.Helper()
	slices.Sort(want)
	if got := kinds(err); !slices.Equal(got, want) {
		t.Errorf("error %v matches kinds %q, want %q", err, got, want)
	}
}

func errorBody(message string) string { return fmt.Sprintf(`{"errors":[%q]}`, message) }

// multiError formats message as go-multierror does. Vault uses this format even for a
// single error.
func multiError(message string) string { return "1 error occurred:\n\t* " + message + "\n\n" }

// Each known error response from Vault 1.21 or a proxy maps to the right error kind, and
// the request is not retried.
func TestErrorResponses(t *testing.T) {
	for name, c := range map[string]struct {
		path       string // defaults to engine/thing
		status     int
		body       string
		want       []string // expected error kinds, as named in kindNames
		wantResult string   // expected value of the metric's result label
	}{
		// Outages.
		"sealed":                    {status: 503, body: errorBody("Vault is sealed"), want: []string{"sealed", "unavailable"}, wantResult: "sealed"},
		"sealed health check":       {path: "sys/health", status: 503, body: `{"sealed":true}`, want: []string{"sealed", "unavailable"}, wantResult: "sealed"},
		"overloaded":                {status: 503, body: errorBody("overloaded, try again later"), want: []string{"unavailable"}, wantResult: "unavailable"},
		"DR secondary":              {status: 472, want: []string{"unavailable"}, wantResult: "unavailable"},
		"unhealthy cluster":         {status: 474, want: []string{"unavailable"}, wantResult: "unavailable"},
		"not initialized":           {status: 501, body: errorBody("Vault is not initialized"), want: []string{"unavailable"}, wantResult: "unavailable"},
		"removed from the cluster":  {status: 530, want: []string{"unavailable"}, wantResult: "unavailable"},
		"read-only standby":         {status: 400, body: errorBody("cannot write to readonly storage"), want: []string{"unavailable"}, wantResult: "unavailable"},
		"audit device blocked":      {status: 500, body: errorBody("internal error"), want: []string{"unavailable"}, wantResult: "unavailable"},
		"audit device full":         {status: 500, body: errorBody(multiError("failed to audit request, cannot continue")), want: []string{"unavailable"}, wantResult: "unavailable"},
		"proxy without an upstream": {status: 502, body: `<html>Bad Gateway</html>`, want: []string{"unavailable"}, wantResult: "unavailable"},
		"second redirect":           {status: 308, want: []string{"unavailable"}, wantResult: "unavailable"},
		"rate limit": {
			status: 429, body: errorBody(`request path "x": rate limit quota exceeded`),
			want: []string{"rate limited", "unavailable"}, wantResult: "rate_limited",
		},

		// These responses come from an intermediary, so the status does not have its usual
		// meaning.
		"404 from a proxy":         {status: 404, body: `<html>Not Found</html>`, want: []string{"malformed", "unavailable"}, wantResult: "malformed"},
		"403 from a proxy":         {status: 403, body: `Forbidden`, want: []string{"malformed", "unavailable"}, wantResult: "malformed"},
		"404 from another service": {status: 404, body: `{"message":"no such page"}`, want: []string{"malformed", "unavailable"}, wantResult: "malformed"},

		// Rejections. Vault's response is the same whether a policy denies access to the
		// path or forbids a parameter.
		"denied by policy":         {status: 403, body: errorBody(multiError("permission denied")), want: []string{"denied"}, wantResult: "permission_denied"},
		"not found":                {status: 404, body: `{"errors":[]}`, want: []string{"not found"}, wantResult: "not_found"},
		"not found, null data":     {status: 404, body: `{"request_id":"r","data":null}`, want: []string{"not found"}, wantResult: "not_found"},
		"not found, with warnings": {status: 404, body: `{"request_id":"r","data":{}}`, want: []string{"not found"}, wantResult: "not_found"},
		"signing key not found":    {status: 400, body: errorBody("signing key not found"), want: []string{"not found"}, wantResult: "not_found"},
		"deleted secret": {
			status: 404, body: `{"request_id":"r","data":{"data":null,"metadata":{"deletion_time":"2027-01-05T05:00:00Z","version":3}}}`,
			want: []string{"deleted", "not found"}, wantResult: "not_found",
		},
		"not mounted": {
			status: 404, body: errorBody(`no handler for route "x". route entry not found.`),
			want: []string{"not mounted", "not found"}, wantResult: "not_found",
		},
		"unsupported path":      {status: 404, body: errorBody(multiError("unsupported path")), want: []string{"bad request"}, wantResult: "bad_request"},
		"unsupported operation": {status: 405, body: errorBody(multiError("unsupported operation")), want: []string{"bad request"}, wantResult: "bad_request"},
		"bad parameter":         {status: 400, body: errorBody("unable to decode input"), want: []string{"bad request"}, wantResult: "bad_request"},
		"invalid JSON":          {status: 500, body: errorBody("error parsing JSON"), want: []string{"bad request"}, wantResult: "bad_request"},

		// Rejected key versions.
		"sign below min_encryption_version": {
			status: 500, body: errorBody(multiError("requested version for signing is less than the minimum encryption key version")),
			want: []string{"version"}, wantResult: "version_refused",
		},
		"OpenBao conflict in Raft": {
			status: 500, body: errorBody(multiError("transaction commit failed")),
			want: []string{"conflict", "unavailable"}, wantResult: "unavailable",
		},
		"OpenBao rotation after a conflict": {
			status: 500, body: errorBody(multiError("need to move keys from archive but archive version not up-to-date")),
			want: []string{"conflict", "unavailable"}, wantResult: "unavailable",
		},
		"sign above the latest version": {
			status: 500, body: errorBody(multiError("requested version for signing is higher than the latest key version")),
			want: []string{"version"}, wantResult: "version_refused",
		},
		"verify below min_decryption_version": {
			status: 400, body: errorBody("ciphertext or signature version is disallowed by policy (too old)"),
			want: []string{"version"}, wantResult: "version_refused",
		},
		"HMAC above the latest version": {status: 400, body: errorBody("no such key version"), want: []string{"version"}, wantResult: "version_refused"},
	} {
		t.Run(name, func(t *testing.T) {
			path := cmp.Or(c.path, "engine/thing")
			vault := newFakeVault()
			vault.interceptor = func(r *http.Request) *http.Response {
				if strings.HasPrefix(r.URL.Path, "/v1/auth/") { // the login succeeds
					return nil
				}
				return newResponse(c.status, c.body)
			}
			conn := connect(t, vault, appRole(), nil)
			_, err := conn.Write(vaultapi.WithCallerRetries(t.Context()), path, map[string]string{"a": "b"}, &struct{}{})
			wantKinds(t, err, c.want...)
			var detail *vaultapi.Error
			if !errors.As(err, &detail) {
				t.Fatalf("got %v, want a *vaultapi.Error", err)
			}
			expect.Equal(t, "Status", detail.Status, c.status)
			expect.Equal(t, "Path", detail.Path, path)
			expect.Equal(t, "Op", detail.Op, "write")
			if strings.ContainsAny(err.Error(), "\n\t") {
				t.Errorf("error contains a newline or tab: %q", err)
			}
			if n := vault.count(path); n != 1 {
				t.Errorf("sent %d times, want once", n)
			}
			if n := testutil.MetricSum(t, conn.reg, "signet_vault_requests_total", "other", c.wantResult); n != 1 {
				t.Errorf("result %q was counted %v times, want once", c.wantResult, n)
			}
		})
	}
}

func TestProxyResponsesNameTheCause(t *testing.T) {
	for status, want := range map[int]string{413: "body size limit of the proxy", 301: "probably redirects", 302: "probably redirects", 307: "api_addr is wrong, a proxy"} {
		vault := newFakeVault()
		vault.intercept(allowedPath, func(*http.Request) *http.Response {
			resp := newResponse(status, "<html>")
			resp.Header.Set("Location", "/login?state=hvs.secret")
			return resp
		})
		err := connect(t, vault, appRole(), nil).read(t)
		if !errors.Is(err, vaultapi.ErrUnavailable) || !strings.Contains(err.Error(), want) {
			t.Errorf("status %d: got %v, want ErrUnavailable with %q", status, err, want)
		}
	}
}

// OpenBao's in-memory storage quotes both entries of a conflict.
func TestConflictOmitsStorageEntries(t *testing.T) {
	vault := newFakeVault()
	vault.intercept("engine/thing", func(*http.Request) *http.Response {
		return errorResponse(http.StatusInternalServerError,
			"[0] gets had different structure: Key: a. SealWrap: false. Value: c0ffee01 vs Key: a. SealWrap: false. Value: c0ffee02: transaction commit failed")
	})
	_, err := connect(t, vault, appRole(), nil).Write(t.Context(), "engine/thing", nil, nil)
	if !errors.Is(err, vaultapi.ErrConflict) || strings.Contains(err.Error(), "c0ffee") {
		t.Errorf("got %v, want a conflict without the storage entries", err)
	}
}

// A write outlasts both its context and the request timeout, but none starts after the
// context is done.
func TestWithoutInterruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(vaultapi.WithoutInterruption(t.Context()))
		defer cancel()
		vault := newFakeVault()
		vault.intercept("engine/thing", func(r *http.Request) *http.Response {
			cancel()
			if !wait.Sleep(r.Context(), 20*time.Second) {
				return errorResponse(http.StatusInternalServerError, "context canceled")
			}
			return newResponse(http.StatusNoContent, "")
		})
		c := connect(t, vault, appRole(), nil)
		if _, err := c.Write(ctx, "engine/thing", nil, nil); err != nil {
			t.Errorf("the write in flight failed: %v", err)
		}
		if _, err := c.Write(ctx, "engine/thing", nil, nil); err == nil {
			t.Error("a write succeeded after the context was done")
		}
	})
}

// Standby nodes return 429 or 473 from sys/health. These statuses are not errors, since a
// standby forwards requests to the active node.
func TestStandbyIsHealthy(t *testing.T) {
	for _, status := range []int{200, 429, 473} {
		vault := newFakeVault()
		vault.intercept("sys/health", func(*http.Request) *http.Response {
			return newResponse(status, `{"initialized":true,"sealed":false,"standby":true,"version":"1.21.2","cluster_id":"c"}`)
		})
		meta, err := connect(t, vault, appRole(), nil).Read(t.Context(), "sys/health", nil)
		if err != nil {
			t.Fatalf("status %d: %v", status, err)
		}
		expect.Equal(t, fmt.Sprintf("status %d: Version", status), meta.Version, "1.21.2")
		expect.Equal(t, fmt.Sprintf("status %d: Cluster", status), meta.Cluster, "c")
	}
}

// Rate-limited requests and logins are retried until they succeed or the context is done.
// Writes that use WithCallerRetries are not retried.
func TestQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		vault := newFakeVault()
		limitedUntil := time.Now().Add(time.Second)
		vault.interceptor = func(*http.Request) *http.Response {
			if time.Now().Before(limitedUntil) {
				return errorResponse(http.StatusTooManyRequests, `request path "x": rate limit quota exceeded`)
			}
			return nil
		}
		// Both the login and the request wait until the rate limit is lifted.
		c := connect(t, vault, appRole(), nil)
		c.mustRead(t)
		if delay := time.Since(limitedUntil); delay > time.Second/2 {
			t.Errorf("response arrived %v after the rate limit was lifted", delay)
		}

		// A write that uses WithCallerRetries fails immediately, and a read is retried only
		// until its deadline.
		limitedUntil = time.Now().Add(time.Second)
		_, err := c.Write(vaultapi.WithCallerRetries(t.Context()), "transit/sign/es", nil, nil)
		wantKinds(t, err, "rate limited", "unavailable")
		if n := vault.count("transit/sign/es"); n != 1 {
			t.Errorf("sent %d times, want once", n)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		_, err = c.Read(ctx, allowedPath, nil)
		wantKinds(t, err, "rate limited", "unavailable")
		if !time.Now().Before(limitedUntil) {
			t.Error("request continued after its context was done")
		}
	})
}

// A 200 response without the expected data is an error and is not retried.
func TestMalformedResponses(t *testing.T) {
	for name, body := range map[string]string{
		"empty":              ``,
		"not JSON":           `<html>captive portal</html>`,
		"array":              `[{"data":{}}]`,
		"truncated":          `{"request_id":"r","data":{"value":"x"`,
		"truncated data":     `{"request_id":"r","data":{"val`,
		"without data":       `{"request_id":"r"}`,
		"null data":          `{"request_id":"r","data":null}`,
		"data is a list":     `{"data":["x"]}`,
		"data is a string":   `{"data":"x"}`,
		"value is a list":    `{"data":{"value":["x"]}}`,
		"numeric request ID": `{"request_id":5,"data":{"value":"x"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			vault := newFakeVault()
			vault.intercept(allowedPath, func(*http.Request) *http.Response { return okResponse(body) })
			c := connect(t, vault, appRole(), nil)
			wantKinds(t, c.read(t), "malformed", "unavailable")
			if vault.count(allowedPath) != 1 {
				t.Error("request was retried")
			}
		})
	}
}

func TestTruncatedResponseKeepsRequestID(t *testing.T) {
	vault := newFakeVault()
	vault.intercept(allowedPath, func(*http.Request) *http.Response { return okResponse(`{"request_id":"r","data":{"val`) })
	var out struct{ Value string }
	meta, err := connect(t, vault, appRole(), nil).Read(t.Context(), allowedPath, &out)
	if err == nil || meta.RequestID != "r" {
		t.Errorf("Read() = %+v, %v; want request ID r and an error", meta, err)
	}
}

// If a login returns 200 without a usable token, no further request is sent.
func TestLoginResponseWithoutToken(t *testing.T) {
	for name, body := range map[string]string{
		"empty":            ``,
		"no auth":          `{"request_id":"r","data":{}}`,
		"null auth":        `{"auth":null}`,
		"no token":         `{"auth":{"lease_duration":60}}`,
		"newline in token": `{"auth":{"client_token":"hvs.a\nX-Injected: 1","lease_duration":60}}`,
		"auth is a list":   `{"auth":[]}`,
	} {
		t.Run(name, func(t *testing.T) {
			vault := newFakeVault()
			vault.interceptor = func(*http.Request) *http.Response { return okResponse(body) }
			c := connect(t, vault, appRole(), nil)
			wantKinds(t, c.read(t), "login", "unavailable")
			if vault.count(allowedPath) != 0 {
				t.Error("a request was sent without a token")
			}
		})
	}
}

// An empty response is malformed only if the caller expects data.
func TestEmptyResponses(t *testing.T) {
	for name, resp := range map[string]func() *http.Response{
		"204":       func() *http.Response { return newResponse(http.StatusNoContent, "") },
		"empty 200": func() *http.Response { return okResponse("") },
	} {
		vault := newFakeVault()
		vault.intercept(allowedPath, func(*http.Request) *http.Response { return resp() })
		c := connect(t, vault, appRole(), nil)
		if _, err := c.Write(t.Context(), allowedPath, nil, nil); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		var out struct{}
		_, err := c.Read(t.Context(), allowedPath, &out)
		wantKinds(t, err, "malformed", "unavailable")
	}
}

// Read returns the response's request ID and date, and ignores unknown fields.
func TestMeta(t *testing.T) {
	vault := newFakeVault()
	date := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	vault.interceptor = func(r *http.Request) *http.Response {
		if !strings.HasSuffix(r.URL.Path, allowedPath) {
			return nil
		}
		resp := okResponse(`{"request_id":"the-id","data":{"value":"x"},"unknown":{"key":["value"]},"warnings":["some warning"]}`)
		resp.Header.Set("Date", date.Format(http.TimeFormat))
		return resp
	}
	c := connect(t, vault, appRole(), nil)
	var out struct{ Value string }
	meta, err := c.Read(t.Context(), allowedPath, &out)
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "RequestID", meta.RequestID, "the-id")
	expect.Equal(t, "Date", meta.Date, date)
	expect.Equal(t, "Value", out.Value, "x")
}

func TestRequests(t *testing.T) {
	vault := newFakeVault()
	c := connect(t, vault, appRole(), func(c *vaultapi.Config) { c.Namespace, c.UserAgent = "team/a", "signet/1.2.3" })
	ctx := t.Context()

	var out struct{}
	for _, do := range []func() error{
		func() error { _, err := c.Read(ctx, allowedPath, &out); return err },
		func() error { _, err := c.Write(ctx, allowedPath, map[string]int{"n": 1}, &out); return err },
		func() error { _, err := c.Write(ctx, allowedPath, nil, nil); return err },
		func() error { _, err := c.Delete(ctx, allowedPath); return err },
	} {
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}

	want := []struct{ method, body string }{{"GET", ""}, {"POST", `{"n":1}`}, {"POST", ""}, {"DELETE", ""}}
	got := vault.requests(allowedPath)

	for i, w := range want {
		request := fmt.Sprintf("request %d", i)
		expect.Equal(t, request+": method", got[i].method, w.method)
		expect.Equal(t, request+": body", got[i].body, w.body)
		expect.Equal(t, request+": token", got[i].header.Get("X-Vault-Token"), "hvs.token-1")
	}

	for _, r := range vault.requests("") {
		request := r.method + " " + r.path
		expect.Equal(t, request+": X-Vault-Namespace", r.header.Get("X-Vault-Namespace"), "team/a")
		expect.Equal(t, request+": X-Vault-Request", r.header.Get("X-Vault-Request"), "true")
		expect.Equal(t, request+": User-Agent", r.header.Get("User-Agent"), "signet/1.2.3")
	}

	// These paths exist only in the root namespace.
	for _, path := range []string{"sys/health", "sys/audit", "sys/audit-hash/file"} {
		if _, err := c.Read(ctx, path, nil); err != nil {
			t.Errorf("%s: %v", path, err)
		}
		if header := vault.requests(path)[0].header; header.Values("X-Vault-Namespace") != nil {
			t.Errorf("%s: got headers %v, want no namespace", path, header)
		}
	}

	if login := vault.requests(loginPath)[0]; login.header.Get("X-Vault-Token") != "" {
		t.Error("the login request included a Vault token")
	}
}

// A path that Vault would redirect is rejected before any request is sent.
func TestBadPaths(t *testing.T) {
	for _, path := range []string{"", "/a", "a/", "a//b", "a/../b", "./a", "a/..", "a\nb", "a/\x00"} {
		vault := newFakeVault()
		c := connect(t, vault, appRole(), nil)
		_, err := c.Read(t.Context(), path, nil)
		wantKinds(t, err, "bad request")
		if n := len(vault.requests("")) - vault.count(loginPath); n != 0 { // all requests but the login
			t.Errorf("a request for the invalid path %q was sent", path)
		}
	}
}

// Tokens and credentials that are echoed in a response must not appear in errors or logs.
// The conn.read helper checks the errors, and the connect helper checks the log.
func TestSecretsAreRedacted(t *testing.T) {
	t.Run("login", func(t *testing.T) {
		vault := newFakeVault()
		vault.interceptor = func(*http.Request) *http.Response {
			return errorResponse(http.StatusBadRequest, "role "+roleID+" secret "+secretID)
		}

		c := connect(t, vault, appRole(), nil)
		if err := c.read(t); !strings.Contains(err.Error(), "[redacted]") {
			t.Errorf("got %v, want the message with its secrets redacted", err)
		}
	})

	t.Run("request", func(t *testing.T) {
		vault := newFakeVault()
		vault.intercept(allowedPath, func(r *http.Request) *http.Response {
			return errorResponse(http.StatusForbidden, "permission denied for "+r.Header.Get("X-Vault-Token"))
		})

		c := connect(t, vault, appRole(), nil)
		if err := c.read(t); !errors.Is(err, vaultapi.ErrPermissionDenied) {
			t.Error(err)
		}
	})

	t.Run("warnings", func(t *testing.T) {
		vault := newFakeVault()
		vault.intercept(allowedPath, func(r *http.Request) *http.Response {
			return okResponse(fmt.Sprintf(`{"warnings":["do not use %s"],"data":{"value":"x"}}`, r.Header.Get("X-Vault-Token")))
		})
		c := connect(t, vault, appRole(), nil)

		c.mustRead(t)
		if !strings.Contains(c.log.String(), "do not use") {
			t.Error("the warning was not logged")
		}
	})

	t.Run("long message with control characters", func(t *testing.T) {
		vault := newFakeVault()
		vault.intercept(allowedPath, func(*http.Request) *http.Response {
			return errorResponse(http.StatusBadRequest, strings.Repeat("ä\r\n\x1b[31m", 1<<12))
		})

		c := connect(t, vault, appRole(), nil)
		if text := c.read(t).Error(); len(text) > 1024 || strings.ContainsAny(text, "\r\n\x1b") {
			t.Errorf("got %d bytes, want at most 1024 and no control characters: %q", len(text), text)
		}
	})
}

// FuzzResponse checks that every response yields either data or an error of exactly one
// general kind, and that errors never contain the token.
func FuzzResponse(f *testing.F) {
	for _, body := range []string{`{"data":{"value":"x"}}`, `{"errors":["permission denied"]}`, `{"errors":null}`, `[]`, `{"data":null,"data":{}}`, ``} {
		for _, status := range []int{200, 204, 307, 400, 403, 404, 429, 500, 503} {
			f.Add(status, body)
		}
	}
	generalKinds := []string{"unavailable", "denied", "token", "not found", "version", "bad request"}

	f.Fuzz(func(t *testing.T, status int, body string) {
		if status < 200 || status > 599 {
			return // net/http does not deliver these status codes
		}
		if strings.Contains(body, "hvs.") {
			return // wantNoSecret would mistake this for the token
		}
		vault := newFakeVault()
		vault.grant("hvs.fuzz", 0, 0)
		vault.intercept(allowedPath, func(*http.Request) *http.Response { return newResponse(status, body) })
		c := connect(t, vault, vaultapi.Token(staticValue("hvs.fuzz")), nil)
		var out struct {
			Value string `json:"value"`
		}
		limit := time.Minute
		if status == http.StatusTooManyRequests {
			limit = time.Millisecond // rate-limited requests retry until the deadline
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()

		_, err := c.Read(ctx, allowedPath, &out)
		if err == nil {
			if status/100 != 2 {
				t.Errorf("status %d: got no error", status)
			}
			return
		}
		wantNoSecret(t, "an error", err.Error())

		isSpecific := func(kind string) bool { return !slices.Contains(generalKinds, kind) }
		if got := slices.DeleteFunc(kinds(err), isSpecific); len(got) != 1 {
			t.Errorf("%v matches kinds %q, want exactly one", err, got)
		}
	})
}
