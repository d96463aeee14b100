package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/schematest"
	"signet/httpapi"
	"signet/issuer"
	"signet/signer"
	"signet/testutil/expect"
)

func batchOf(items ...string) string { return `{"tokens":[` + strings.Join(items, ",") + `]}` }

func userRequests(n int) []string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(`{"subject":"user:%d"}`, i)
	}
	return items
}

func (s *testServer) batchResults(w *httptest.ResponseRecorder) []map[string]any {
	s.t.Helper()
	var body struct {
		Tokens []map[string]any `json:"tokens"`
	}
	if w.Code != http.StatusOK {
		s.t.Fatalf("got status %d, want 200: %.300s", w.Code, w.Body)
	}
	expect.Equal(s.t, "Content-Type", w.Header().Get("Content-Type"), "application/json")
	if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil {
		s.t.Fatalf("decoding %.300s: %v", w.Body, err)
	}
	return body.Tokens
}

// subjectOf introspects the access token in resp and returns its subject. It retries on
// 503, since Redis may time out on a busy machine.
func (s *testServer) subjectOf(resp map[string]any) any {
	s.t.Helper()
	token, _ := resp["access_token"].(string)
	deadline := time.Now().Add(10 * time.Second)
	for {
		w := s.post("login", "/oauth2/introspect", "token", token)
		if w.Code != http.StatusServiceUnavailable || time.Now().After(deadline) {
			return jsonBody(s.t, w)["sub"]
		}
	}
}

// Each item must produce the same result in a batch as in a single request, apart from the
// token values.
func TestBatchMatchesSingleRequests(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)

	items := []string{
		goodJSON,
		`{"subject":"user:bob","scope":"profile","refresh":true,"label":"Firefox"}`,
		`{"subject":"user:bob","label":"without a session"}`,
		`{"subject":"user:carol","claims":{"tenant":{"a":[1,{"b":null}]}},"ttl":"1m","ring":"fast","audience":["` + api + `"]}`,
		// Rejected by the client's policy.
		`{"subject":"admin:root"}`,
		`{"subject":"orders"}`,
		`{"subject":"user:a","scope":"root"}`,
		`{"subject":"user:a","audience":["https://evil.example.com"]}`,
		`{"subject":"user:a","ring":"other"}`,
		`{"subject":"user:a","claims":{"roles":1}}`,
		`{"subject":"user:a","ttl":"2h"}`,
		// Malformed requests.
		`{}`, `null`, `1`, `"user:a"`, `[]`, `[{"subject":"user:a"}]`, `true`,
		`{"subject":null}`, `{"subject":["user:a"]}`, `{"subject":"user:a","refresh":1}`, `{"subject":"user:a","ttl":"-5m"}`,
		`{"Subject":"user:a"}`, `{"subject":"user:a","nonce":"x"}`,
		// JSON that parsers interpret differently.
		`{"subject":"user:a","subject":"user:b"}`,
		`{"subject":"user:a","\u0073ubject":"user:b"}`,
		`{"subject":"user:a","claims":{"tenant":{"x":1,"x":2}}}`,
		`{"subject":"user:\ud800"}`,
		`{"subject":"user:a","claims":{"tenant":1e999}}`,
		`{"subject":"user:a","claims":{"tenant":` + strings.Repeat("[", 40) + strings.Repeat("]", 40) + `}}`,
		// A valid request after the invalid ones.
		`{ "subject" : "user:dave" }`,
	}

	results := s.batchResults(s.send(s.tokensRequest("login", batchOf(items...))))
	if len(results) != len(items) {
		t.Fatalf("got %d results, want %d", len(results), len(items))
	}

	for i, got := range results {
		single := s.send(s.tokensRequest("login", items[i]))
		if single.Code == http.StatusOK {
			s.wantSameToken(items[i], got, jsonBody(t, single))
			continue
		}
		want := map[string]any{"error": jsonBody(t, single)}
		expect.Equal(t, "batch result of "+items[i], got, want)
	}
}

func (s *testServer) wantSameToken(request string, inBatch, single map[string]any) {
	s.t.Helper()
	subject := s.subjectOf(single)
	if got := s.subjectOf(inBatch); got == nil || got != subject {
		s.t.Errorf("%s: got subject %v in a batch, want %v", request, got, subject)
	}
	for _, name := range []string{"access_token", "refresh_token"} {
		if (inBatch[name] == nil) != (single[name] == nil) {
			s.t.Errorf("%s: got %s %v in a batch but %v in a single request", request, name, inBatch[name], single[name])
		}
		if inBatch[name] != nil && inBatch[name] == single[name] {
			s.t.Errorf("%s: both responses have the same %s", request, name)
		}
		delete(inBatch, name)
		delete(single, name)
	}
	if !maps.Equal(inBatch, single) {
		s.t.Errorf("%s: got %v in a batch, want %v", request, inBatch, single)
	}
}

func TestNestedBatch(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	body := batchOf(batchOf(goodJSON), `{"subject":"user:a","tokens":[]}`)
	for _, resp := range s.batchResults(s.send(s.tokensRequest("login", body))) {
		if problem, _ := resp["error"].(map[string]any); problem["error"] != "invalid_request" {
			t.Errorf("got %v, want invalid_request", resp)
		}
	}
}

func TestBatchEnvelope(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	validBatch := batchOf(goodJSON)

	for name, c := range map[string]struct {
		client, body string
		status       int
		code         string
	}{
		"empty":                            {"login", `{"tokens":[]}`, 400, "invalid_request"},
		"null":                             {"login", `{"tokens":null}`, 400, "invalid_request"},
		"object":                           {"login", `{"tokens":` + goodJSON + `}`, 400, "invalid_request"},
		"string":                           {"login", `{"tokens":"x"}`, 400, "invalid_request"},
		"number":                           {"login", `{"tokens":1}`, 400, "invalid_request"},
		"bare array":                       {"login", `[` + goodJSON + `]`, 400, "invalid_request"},
		"top-level ttl":                    {"login", `{"tokens":[` + goodJSON + `],"ttl":"5m"}`, 400, "invalid_request"},
		"top-level subject":                {"login", `{"subject":"user:alice","tokens":[` + goodJSON + `]}`, 400, "invalid_request"},
		"unknown member":                   {"login", `{"tokens":[` + goodJSON + `],"x":1}`, 400, "invalid_request"},
		"duplicate member":                 {"login", `{"tokens":[` + goodJSON + `],"tokens":[` + goodJSON + `]}`, 400, "invalid_request"},
		"duplicate member, escaped":        {"login", `{"tokens":[` + goodJSON + `],"\u0074okens":[` + goodJSON + `]}`, 400, "invalid_request"},
		"capitalized member name":          {"login", `{"Tokens":[` + goodJSON + `]}`, 400, "invalid_request"},
		"1,001 requests":                   {"login", batchOf(userRequests(1001)...), 400, "invalid_request"},
		"1,001 numbers":                    {"login", batchOf(slices.Repeat([]string{"0"}, 1001)...), 400, "invalid_request"},
		"truncated":                        {"login", validBatch[:len(validBatch)-1], 400, "invalid_request"},
		"trailing comma":                   {"login", `{"tokens":[` + goodJSON + `,]}`, 400, "invalid_request"},
		"truncated item":                   {"login", `{"tokens":[{"subject":]}`, 400, "invalid_request"},
		"trailing text":                    {"login", validBatch + "x", 400, "invalid_request"},
		"trailing batch":                   {"login", validBatch + validBatch, 400, "invalid_request"},
		"two byte order marks":             {"login", "\ufeff\ufeff" + validBatch, 400, "invalid_request"},
		"not UTF-8":                        {"login", batchOf(goodJSON, "{\"subject\":\"user:\xff\"}"), 400, "invalid_request"},
		"30,000 levels deep":               {"login", `{"tokens":[` + strings.Repeat("[", 30_000) + strings.Repeat("]", 30_000) + `]}`, 400, "invalid_request"},
		"too large":                        {"login", batchOf(goodJSON, strings.Repeat(" ", 1<<20)+goodJSON), 413, "invalid_request"},
		"client lacks the issue grant":     {"orders", validBatch, 400, "unauthorized_client"},
		"client lacks the grant, bad item": {"orders", batchOf(`{}`), 400, "unauthorized_client"},
	} {
		t.Run(name, func(t *testing.T) {
			s := s.withT(t)
			s.wantError(s.send(s.tokensRequest(c.client, c.body)), c.status, c.code)
		})
	}

	if n := s.vault.SignCalls(); n != 0 {
		t.Errorf("got %d signing calls, want 0", n)
	}
}

// Only a batch request may exceed 64 KiB. A request that large must have a Content-Length
// header, because the server reserves a batch slot before reading the body.
func TestMaxSizeBatch(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	const oversizedItem = 18 // index of the item with an oversized claim
	items := userRequests(1000)
	// Item 17 is large but valid. Item 18 is invalid and pushes the body over 64 KiB.
	items[17] = `{"claims":{"tenant":"` + strings.Repeat("x", 4000) + `"},"subject":"user:17"}`
	items[oversizedItem] = `{"subject":"user:18","claims":{"tenant":"` + strings.Repeat("x", 60_000) + `"}}`
	results := s.batchResults(s.send(s.tokensRequest("login", batchOf(items...))))
	if len(results) != len(items) {
		t.Fatalf("got %d results, want one per item", len(results))
	}
	for i, got := range results {
		if i == oversizedItem {
			if got["error"] == nil {
				t.Errorf("oversized claim: got %v, want an error", got)
			}
			continue
		}
		if s.subjectOf(got) != "user:"+strconv.Itoa(i) {
			t.Errorf("item %d: wrong subject in %v", i, got)
		}
	}

	// Without a Content-Length header, this batch is rejected with a hint, but a 22 KiB
	// batch is accepted.
	sendWithoutLength := func(items []string) *httptest.ResponseRecorder {
		r := s.tokensRequest("login", batchOf(items...))
		r.ContentLength = -1
		return s.send(r)
	}
	rejected := sendWithoutLength(items)
	s.wantError(rejected, http.StatusRequestEntityTooLarge, "invalid_request")
	if !strings.Contains(rejected.Body.String(), "if the request sets Content-Length") {
		t.Errorf("got %s, want a hint about Content-Length", rejected.Body)
	}
	smallItems := userRequests(1000)
	if n := len(s.batchResults(sendWithoutLength(smallItems))); n != len(smallItems) {
		t.Errorf("got %d results, want one per item", n)
	}
}

func TestBatchAuthenticatesBeforeReading(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	r := s.tokensRequest("login", batchOf(userRequests(1000)...))
	r.Header.Set("Authorization", basicAuth("login", "wrong"))
	r.Body = unreadableBody{t}
	s.wantError(s.send(r), http.StatusUnauthorized, "invalid_client")
}

type unreadableBody struct{ t *testing.T }

func (u unreadableBody) Read([]byte) (int, error) {
	u.t.Error("the body was read before authentication")
	return 0, context.Canceled
}
func (unreadableBody) Close() error { return nil }

func TestBatchDuringOutage(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	wantUnavailable := func(resp map[string]any) {
		t.Helper()
		problem, _ := resp["error"].(map[string]any)
		if problem["status"] != 503.0 || problem["error"] != "temporarily_unavailable" {
			t.Errorf("got %v, want a 503 problem", resp)
		}
		// Package issuer sets a two-second retry delay for outages.
		if problem["retry_after"] != 2.0 || len(resp) != 1 {
			t.Errorf("got %v, want only an error with retry_after 2", resp)
		}
	}

	// Only Redis is down, which affects the item that starts a session.
	s.redis.SetError("LOADING")
	results := s.batchResults(s.send(s.tokensRequest("login", batchOf(goodJSON, `{"subject":"user:bob","refresh":true}`, goodJSON))))
	wantUnavailable(results[1])
	if results[0]["access_token"] == nil || results[2]["access_token"] == nil {
		t.Errorf("got %v, want tokens for items 0 and 2", results)
	}

	// Vault is down too.
	s.vault.FailBackend(signer.ErrUnavailable)
	results = s.batchResults(s.send(s.tokensRequest("login", batchOf(userRequests(1000)...))))
	for _, resp := range results {
		wantUnavailable(resp)
	}
	if n := len(results); n != 1000 {
		t.Errorf("got %d results, want 1000", n)
	}
	for _, logged := range []string{`"tokens":1000,"failed":1000,"error":"temporarily_unavailable`, `"tokens":3,"failed":1,"error":"temporarily_unavailable`} {
		if !strings.Contains(s.log.String(), logged) {
			t.Errorf("the log does not contain %s", logged)
		}
	}
}

type panickingService struct{ httpapi.TokenService }

func (panickingService) IssueList(context.Context, *issuer.Caller, []issuer.IssueRequest) ([]issuer.IssueResult, error) {
	down := &issuer.Error{Code: issuer.Unavailable, Description: "down"}
	return []issuer.IssueResult{{Err: down}, {Err: fmt.Errorf("%w: the secret is 42", issuer.ErrPanic)}, {Err: down}}, nil
}

func TestBatchItemPanic(t *testing.T) {
	t.Parallel()
	s := newTestServer(t, func(c *httpapi.Config) { c.Service = panickingService{} })
	w := s.send(s.tokensRequest("login", batchOf(goodJSON, goodJSON, goodJSON)))
	results := s.batchResults(w)
	for i, status := range []float64{503, 500, 503} {
		if problem, _ := results[i]["error"].(map[string]any); problem["status"] != status {
			t.Errorf("item %d: wrong status in %v", i, results[i])
		}
	}
	if strings.Contains(w.Body.String(), "42") {
		t.Errorf("the response leaks the panic message: %s", w.Body)
	}
	if n := s.metric("signet_http_panics_total"); n != 1 {
		t.Errorf("counted %v panics, want 1", n)
	}
	if record := s.accessLog()[0]; record["level"] != "ERROR" || record["error"] != "panic: the secret is 42" {
		t.Errorf("got log record %v, want the panic at level ERROR", record)
	}
}

// With Redis down, one item succeeds, one fails with a 503, and two are rejected. Only the
// rejections produce audit records.
func TestBatchRejectionsAreRecorded(t *testing.T) {
	t.Parallel()
	recorder := &schematest.Recorder{}
	s := newTestServer(t, func(c *httpapi.Config) { c.Emit = recorder.Emit })
	s.redis.SetError("LOADING")
	body := batchOf(goodJSON, `{"subject":"admin:root"}`, `{"subject":"user:bob","refresh":true}`, `{"sub":"x"}`)
	s.batchResults(s.send(s.tokensRequest("login", body)))
	got := recorder.Take(t)
	wantCodes := []string{"access_denied", "invalid_request"}
	if len(got) != len(wantCodes) {
		t.Fatalf("got records %+v, want two", got)
	}
	for i, r := range got {
		expect.Equal(t, "record has a Reason", r.Reason != "", true)
		expect.Equal(t, "record has a Remote", r.Remote != "", true)
		expect.Equal(t, "record has a TraceID", r.TraceID != "", true)
		// Reason, Remote and TraceID were checked above.
		want := audit.Record{
			Event: audit.EventRejected, ClientID: "login", Endpoint: "/v1/tokens", Code: wantCodes[i],
			Reason: r.Reason, Remote: r.Remote, TraceID: r.TraceID,
		}
		expect.Equal(t, "record", r, want)
	}
}

func TestPerClientBatchLimit(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	// Each batch starts with a token for user:0, and signing that token blocks until the
	// release channel is closed.
	signing := make(chan struct{})
	release := make(chan struct{})
	s.vault.OnSign(func(_ context.Context, r *signer.Request) error {
		if strings.HasPrefix(r.Record.Subject, "user:0") {
			signing <- struct{}{}
			<-release
		}
		return nil
	})

	// Block three batches, including a large one that takes its slot before its body is read.
	var inFlight sync.WaitGroup
	largeBatch := batchOf(append(userRequests(3), strings.Repeat(" ", 70_000)+goodJSON)...)
	for _, body := range []string{batchOf(userRequests(3)...), largeBatch, batchOf(userRequests(1)...)} {
		inFlight.Go(func() { s.batchResults(s.send(s.tokensRequest("login", body))) })
		<-signing
	}

	// A fourth batch is rejected regardless of size.
	for _, body := range []string{batchOf(goodJSON), largeBatch} {
		s.wantError(s.send(s.tokensRequest("login", body)), http.StatusServiceUnavailable, "temporarily_unavailable")
	}
	if w := s.send(s.tokensRequest("login", goodJSON)); w.Code != http.StatusOK {
		t.Errorf("single request while batches are blocked: got status %d, want 200", w.Code)
	}

	// Completing the batches frees their slots.
	close(release)
	inFlight.Wait()
	s.batchResults(s.send(s.tokensRequest("login", batchOf(goodJSON))))
}

func TestGlobalBatchLimit(t *testing.T) {
	t.Parallel()
	var limiter httpapi.BatchLimiter
	var release func()
	for i := range httpapi.MaxBatches {
		client := strconv.Itoa(i % 4)
		var err error
		release, err = limiter.Acquire(client)
		if err != nil {
			t.Fatalf("batch %d: %v", i+1, err)
		}
	}
	if _, err := limiter.Acquire("another"); err == nil {
		t.Errorf("accepted more than %d batches", httpapi.MaxBatches)
	}
	release()
	if _, err := limiter.Acquire("another"); err != nil {
		t.Errorf("after releasing a slot: %v", err)
	}
}
