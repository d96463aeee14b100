package harness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"signet/httpapi/openapitest"
)

// httpClient does not follow redirects, and it pools enough connections for highly
// concurrent tests. It drops idle connections quickly because Signet closes a connection if
// no request arrives within five seconds, and a POST that races with that close would fail.
var httpClient = &http.Client{
	Timeout:       15 * time.Second,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	Transport:     &http.Transport{MaxIdleConnsPerHost: 256, IdleConnTimeout: 2 * time.Second},
}

// A Response is an HTTP response from Signet with its body fully read.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
	JSON   map[string]any // nil unless the body is a JSON object
}

// Post sends a form with HTTP Basic client authentication.
func (s *Signet) Post(t testing.TB, path string, client Client, form url.Values) Response {
	t.Helper()
	resp, err := s.TryPost(path, client, form)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// TryPost is like Post but returns any error instead of failing the test. It is for
// goroutines that must not call t.Fatal.
func (s *Signet) TryPost(path string, client Client, form url.Values) (Response, error) {
	req, err := http.NewRequest(http.MethodPost, s.URL+path, strings.NewReader(form.Encode())) //nolint:noctx // the client has a timeout
	if err != nil {
		return Response{}, fmt.Errorf("building request: %w", err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	// RFC 6749 section 2.3.1 requires form-encoding the ID and secret.
	req.SetBasicAuth(url.QueryEscape(client.ID), url.QueryEscape(client.Secret))
	return s.Send(req)
}

// PostJSON sends a JSON body with the client's credentials.
func (s *Signet) PostJSON(t testing.TB, path string, client Client, body any) Response {
	t.Helper()
	resp, err := s.TryPostJSON(path, client, body)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// TryPostJSON is like PostJSON but returns any error instead of failing the test.
func (s *Signet) TryPostJSON(path string, client Client, body any) (Response, error) {
	raw, err := json.Marshal(body)
	if err != nil {
		return Response{}, fmt.Errorf("encoding request body: %w", err)
	}
	req, err := http.NewRequest(http.MethodPost, s.URL+path, bytes.NewReader(raw)) //nolint:noctx // the client has a timeout
	if err != nil {
		return Response{}, fmt.Errorf("building request: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.SetBasicAuth(url.QueryEscape(client.ID), url.QueryEscape(client.Secret))
	return s.Send(req)
}

// Request sends a request with the client's credentials and no body.
func (s *Signet) Request(t testing.TB, method, path string, client Client) Response {
	t.Helper()
	req, err := http.NewRequest(method, s.URL+path, http.NoBody) //nolint:noctx // the client has a timeout
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth(url.QueryEscape(client.ID), url.QueryEscape(client.Secret))
	resp, err := s.Send(req)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// Get fetches a public document, without credentials.
func (s *Signet) Get(t testing.TB, path string) Response {
	t.Helper()
	resp, err := s.tryGet(s.URL + path)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// tryGet fetches a URL on the public or ops listener.
func (s *Signet) tryGet(fullURL string) (Response, error) {
	req, err := http.NewRequest(http.MethodGet, fullURL, http.NoBody) //nolint:noctx // the client has a timeout
	if err != nil {
		return Response{}, fmt.Errorf("building request: %w", err)
	}
	return s.Send(req)
}

// WithoutRetries returns a client of the same replica that ignores Options.RetryOn503. It
// supports only the HTTP methods.
func (s *Signet) WithoutRetries() *Signet {
	return &Signet{URL: s.URL, OpsURL: s.OpsURL, watcher: s.watcher}
}

// Send sends a request and validates the request and response against docs/openapi.yaml. If
// Options.RetryOn503 is set, it retries after a 503 for 15 seconds. That outlasts the 503s with
// which a replica guards sessions after a busy machine has paused it.
func (s *Signet) Send(req *http.Request) (Response, error) {
	resp, err := s.sendOnce(req)
	if !s.retryOn503 {
		return resp, err
	}
	const maxRetries = 30
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for range maxRetries {
		if err != nil || resp.Status != http.StatusServiceUnavailable {
			return resp, err
		}
		<-tick.C
		if err := rewindBody(req); err != nil {
			return Response{}, err
		}
		resp, err = s.sendOnce(req)
	}
	return resp, err
}

// rewindBody resets the body of req so that it can be sent again.
func rewindBody(req *http.Request) error {
	if req.GetBody == nil {
		return nil
	}
	body, err := req.GetBody()
	if err != nil {
		return fmt.Errorf("rewinding request body: %w", err)
	}
	req.Body = body
	return nil
}

// sendOnce sends a request and validates the request and response. It also records any
// tokens in the response, so that [Stack.checkLogs] can verify that they were not logged.
func (s *Signet) sendOnce(req *http.Request) (Response, error) {
	httpResp, err := httpClient.Do(req)
	if err != nil {
		return Response{}, fmt.Errorf("%s %s: %w", req.Method, req.URL.Path, err)
	}
	defer func() { _ = httpResp.Body.Close() }()
	body, err := io.ReadAll(httpResp.Body)
	if err != nil {
		return Response{}, fmt.Errorf("%s %s: reading the response: %w", req.Method, req.URL.Path, err)
	}
	s.watcher.Check(openapitest.Exchange{
		Request: req, Ops: "http://"+req.URL.Host == s.OpsURL, Status: httpResp.StatusCode, Header: httpResp.Header, Body: body,
	})
	resp := Response{Status: httpResp.StatusCode, Header: httpResp.Header, Body: body}
	if json.Unmarshal(body, &resp.JSON) != nil {
		resp.JSON = nil
	}
	s.recordTokens(resp.JSON)
	if list, ok := resp.JSON["tokens"].([]any); ok { // batch response
		for _, item := range list {
			members, _ := item.(map[string]any)
			s.recordTokens(members)
		}
	}
	return resp, nil
}

// recordTokens adds the tokens in a JSON object to s.issued.
func (s *Signet) recordTokens(members map[string]any) {
	for _, name := range []string{"access_token", "refresh_token"} {
		if token, ok := members[name].(string); ok {
			s.issued.add(token)
		}
	}
}

// Want fails the test unless r has the given status. It returns r.
func (r Response) Want(t testing.TB, status int) Response {
	t.Helper()
	if r.Status != status {
		t.Fatalf("status %d, want %d; body: %s", r.Status, status, r.Body)
	}
	return r
}

// WantError fails the test unless r has the given status and OAuth error code (RFC 6749
// section 5.2). It returns r.
func (r Response) WantError(t testing.TB, status int, code string) Response {
	t.Helper()
	r.Want(t, status)
	if r.JSON["error"] != code {
		t.Fatalf("error %v, want %q; body: %s", r.JSON["error"], code, r.Body)
	}
	return r
}

// String returns a member of the JSON body, failing the test if it is not a string.
func (r Response) String(t testing.TB, name string) string {
	t.Helper()
	value, ok := r.JSON[name].(string)
	if !ok {
		t.Fatalf("response has no string member %q: %s", name, r.Body)
	}
	return value
}

// ClientCredentials obtains an access token with the client_credentials grant.
func (s *Signet) ClientCredentials(t testing.TB, client Client) string {
	t.Helper()
	return s.Post(t, "/oauth2/token", client, url.Values{"grant_type": {"client_credentials"}}).
		Want(t, http.StatusOK).String(t, "access_token")
}

// JWTBearer is the client_assertion_type of a JWT (RFC 7523 section 2.2).
const JWTBearer = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"

// PostAssertion requests an access token, authenticating with a client assertion. It returns
// the response, whatever its status.
func (s *Signet) PostAssertion(t testing.TB, assertion string) Response {
	t.Helper()
	form := url.Values{"grant_type": {"client_credentials"}, "client_assertion": {assertion}, "client_assertion_type": {JWTBearer}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/oauth2/token", strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := s.Send(req)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// StartSession starts a session for subject and returns its access and refresh tokens.
func (s *Signet) StartSession(t testing.TB, client Client, subject string) (access, refresh string) {
	t.Helper()
	r := s.PostJSON(t, "/v1/tokens", client, map[string]any{"subject": subject, "refresh": true}).Want(t, http.StatusOK)
	return r.String(t, "access_token"), r.String(t, "refresh_token")
}

// IssueWithRing returns an access token for subject, signed by the given ring.
func (s *Signet) IssueWithRing(t testing.TB, client Client, subject, ring string) string {
	t.Helper()
	return s.PostJSON(t, "/v1/tokens", client, map[string]any{"subject": subject, "ring": ring}).
		Want(t, http.StatusOK).String(t, "access_token")
}

// Refresh redeems a refresh token and returns the response, whatever its status.
func (s *Signet) Refresh(t testing.TB, client Client, token string) Response {
	t.Helper()
	return s.Post(t, "/oauth2/token", client, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {token}})
}

// Active introspects a token and reports whether it is active.
func (s *Signet) Active(t testing.TB, client Client, token string) bool {
	t.Helper()
	active, ok := s.Post(t, "/oauth2/introspect", client, url.Values{"token": {token}}).Want(t, http.StatusOK).JSON["active"].(bool)
	if !ok {
		t.Fatal("introspection response has no boolean \"active\" member")
	}
	return active
}

// KIDs returns the key IDs in the replica's JWKS, in order.
func (s *Signet) KIDs(t testing.TB) []string {
	t.Helper()
	kids, err := s.TryKIDs()
	if err != nil {
		t.Fatal(err)
	}
	return kids
}

// TryKIDs is like KIDs but returns any error instead of failing the test.
func (s *Signet) TryKIDs() ([]string, error) {
	r, err := s.tryGet(s.URL + "/.well-known/jwks.json")
	if err != nil {
		return nil, err
	}
	var set struct {
		Keys []struct {
			KID string `json:"kid"`
		} `json:"keys"`
	}
	if r.Status != http.StatusOK {
		return nil, fmt.Errorf("fetching JWKS: status %d: %s", r.Status, r.Body)
	}
	if err := json.Unmarshal(r.Body, &set); err != nil {
		return nil, fmt.Errorf("decoding JWKS: %w: %s", err, r.Body)
	}
	kids := make([]string, 0, len(set.Keys))
	for _, key := range set.Keys {
		kids = append(kids, key.KID)
	}
	return kids, nil
}
