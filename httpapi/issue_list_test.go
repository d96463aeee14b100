package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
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
)

func listOf(items ...string) string { return `{"tokens":[` + strings.Join(items, ",") + `]}` }

func userRequests(n int) []string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(`{"subject":"user:%d"}`, i)
	}
	return items
}

func (s *testServer) listAnswers(w *httptest.ResponseRecorder) []map[string]any {
	s.t.Helper()
	var body struct {
		Tokens []map[string]any `json:"tokens"`
	}
	if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil || w.Code != http.StatusOK || w.Header().Get("Content-Type") != "application/json" {
		s.t.Fatalf("got status %d, Content-Type %s and error %v, want 200 with JSON: %.300s", w.Code, w.Header().Get("Content-Type"), err, w.Body)
	}
	return body.Tokens
}

// subjectOf introspects the token in resp. It retries on 503, since Redis may time out on a
// busy machine.
func (s *testServer) subjectOf(answer map[string]any) any {
	s.t.Helper()
	token, _ := answer["access_token"].(string)
	deadline := time.Now().Add(10 * time.Second)
	for {
		w := s.post("login", "/oauth2/introspect", "token", token)
		if w.Code != http.StatusServiceUnavailable || time.Now().After(deadline) {
			return jsonBody(s.t, w)["sub"]
		}
	}
}

// Each batch item must get the same result as a single request, apart from the token values.
func TestList(t *testing.T) {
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
	answers := s.listAnswers(s.send(s.tokensRequest("login", listOf(items...))))
	if len(answers) != len(items) {
		t.Fatalf("got %d results, want %d", len(answers), len(items))
	}
	for i, got := range answers {
		alone := s.send(s.tokensRequest("login", items[i]))
		if alone.Code == http.StatusOK {
			s.wantSameToken(items[i], got, jsonBody(t, alone))
			continue
		}
		want := map[string]any{"error": jsonBody(t, alone)}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v in a batch, want %v", items[i], got, want)
		}
	}
}

func (s *testServer) wantSameToken(request string, inList, alone map[string]any) {
	s.t.Helper()
	subject := s.subjectOf(alone)
	if got := s.subjectOf(inList); got == nil || got != subject {
		s.t.Errorf("%s: got subject %v in a batch, want %v", request, got, subject)
	}
	for _, name := range []string{"access_token", "refresh_token"} {
		if (inList[name] == nil) != (alone[name] == nil) {
			s.t.Errorf("%s: got %s %v in a batch but %v in a single request", request, name, inList[name], alone[name])
		}
		if inList[name] != nil && inList[name] == alone[name] {
			s.t.Errorf("%s: both responses have the same %s", request, name)
		}
		delete(inList, name)
		delete(alone, name)
	}
	if !maps.Equal(inList, alone) {
		s.t.Errorf("%s: got %v in a batch, want %v", request, inList, alone)
	}
}

func TestListInAList(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	body := listOf(listOf(goodJSON), `{"subject":"user:a","tokens":[]}`)
	for _, answer := range s.listAnswers(s.send(s.tokensRequest("login", body))) {
		if problem, _ := answer["error"].(map[string]any); problem["error"] != "invalid_request" {
			t.Errorf("got %v, want invalid_request", answer)
		}
	}
}

func TestListEnvelope(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	good := listOf(goodJSON)
	for name, c := range map[string]struct {
		client, body string
		status       int
		code         string
	}{
		"empty":                   {"login", `{"tokens":[]}`, 400, "invalid_request"},
		"null":                    {"login", `{"tokens":null}`, 400, "invalid_request"},
		"object":                  {"login", `{"tokens":` + goodJSON + `}`, 400, "invalid_request"},
		"string":                  {"login", `{"tokens":"x"}`, 400, "invalid_request"},
		"number":                  {"login", `{"tokens":1}`, 400, "invalid_request"},
		"bare array":              {"login", `[` + goodJSON + `]`, 400, "invalid_request"},
		"top-level ttl":           {"login", `{"tokens":[` + goodJSON + `],"ttl":"5m"}`, 400, "invalid_request"},
		"top-level subject":       {"login", `{"subject":"user:alice","tokens":[` + goodJSON + `]}`, 400, "invalid_request"},
		"unknown member":          {"login", `{"tokens":[` + goodJSON + `],"x":1}`, 400, "invalid_request"},
		"duplicate":               {"login", `{"tokens":[` + goodJSON + `],"tokens":[` + goodJSON + `]}`, 400, "invalid_request"},
		"escaped duplicate":       {"login", `{"tokens":[` + goodJSON + `],"\u0074okens":[` + goodJSON + `]}`, 400, "invalid_request"},
		"wrong case":              {"login", `{"Tokens":[` + goodJSON + `]}`, 400, "invalid_request"},
		"1,001 requests":          {"login", listOf(userRequests(1001)...), 400, "invalid_request"},
		"1,001 numbers":           {"login", listOf(slices.Repeat([]string{"0"}, 1001)...), 400, "invalid_request"},
		"truncated":               {"login", good[:len(good)-1], 400, "invalid_request"},
		"trailing comma":          {"login", `{"tokens":[` + goodJSON + `,]}`, 400, "invalid_request"},
		"truncated item":          {"login", `{"tokens":[{"subject":]}`, 400, "invalid_request"},
		"trailing text":           {"login", good + "x", 400, "invalid_request"},
		"trailing batch":          {"login", good + good, 400, "invalid_request"},
		"two byte order marks":    {"login", "\ufeff\ufeff" + good, 400, "invalid_request"},
		"not UTF-8":               {"login", listOf(goodJSON, "{\"subject\":\"user:\xff\"}"), 400, "invalid_request"},
		"30,000 levels deep":      {"login", `{"tokens":[` + strings.Repeat("[", 30_000) + strings.Repeat("]", 30_000) + `]}`, 400, "invalid_request"},
		"too large":               {"login", listOf(goodJSON, strings.Repeat(" ", 1<<20)+goodJSON), 413, "invalid_request"},
		"client may not issue":    {"orders", good, 400, "unauthorized_client"},
		"may not issue, bad item": {"orders", listOf(`{}`), 400, "unauthorized_client"},
	} {
		t.Run(name, func(t *testing.T) {
			s := s.reportingTo(t)
			s.wantRefusal(s.send(s.tokensRequest(c.client, c.body)), c.status, c.code)
		})
	}
	if n := s.vault.SignCalls(); n != 0 {
		t.Errorf("got %d signing calls, want 0", n)
	}
}

// Only a batch may exceed 64 KiB. It then needs a Content-Length, because the server reserves
// a batch slot before reading the body.
func TestListOfAThousand(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	const longClaim = 18 // index of the item with an oversized claim
	items := userRequests(1000)
	// Item 17 is large but valid. Item 18 is invalid and pushes the body over 64 KiB.
	items[17] = `{"claims":{"tenant":"` + strings.Repeat("x", 4000) + `"},"subject":"user:17"}`
	items[longClaim] = `{"subject":"user:18","claims":{"tenant":"` + strings.Repeat("x", 60_000) + `"}}`
	answers := s.listAnswers(s.send(s.tokensRequest("login", listOf(items...))))
	if len(answers) != len(items) {
		t.Fatalf("got %d results, want one per item", len(answers))
	}
	for i, got := range answers {
		if i == longClaim {
			if got["error"] == nil {
				t.Errorf("oversized claim: got %v, want an error", got)
			}
			continue
		}
		if s.subjectOf(got) != "user:"+strconv.Itoa(i) {
			t.Errorf("item %d: wrong subject in %v", i, got)
		}
	}

	// Without a Content-Length, this batch is rejected with a hint, but one of 22 KiB is accepted.
	withoutLength := func(items []string) *httptest.ResponseRecorder {
		r := s.tokensRequest("login", listOf(items...))
		r.ContentLength = -1
		return s.send(r)
	}
	refused := withoutLength(items)
	s.wantRefusal(refused, http.StatusRequestEntityTooLarge, "invalid_request")
	if !strings.Contains(refused.Body.String(), "if the request sets Content-Length") {
		t.Errorf("got %s, want a hint about Content-Length", refused.Body)
	}
	short := userRequests(1000)
	if n := len(s.listAnswers(withoutLength(short))); n != len(short) {
		t.Errorf("got %d results, want one per item", n)
	}
}

func TestListsAreForClients(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	r := s.tokensRequest("login", listOf(userRequests(1000)...))
	r.Header.Set("Authorization", basic("login", "wrong"))
	r.Body = unreadBody{t}
	s.wantRefusal(s.send(r), http.StatusUnauthorized, "invalid_client")
}

type unreadBody struct{ t *testing.T }

func (u unreadBody) Read([]byte) (int, error) {
	u.t.Error("the body was read before authentication")
	return 0, context.Canceled
}
func (unreadBody) Close() error { return nil }

func TestListInAnOutage(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	wantUnavailable := func(answer map[string]any) {
		t.Helper()
		problem, _ := answer["error"].(map[string]any)
		if problem["status"] != 503.0 || problem["error"] != "temporarily_unavailable" {
			t.Errorf("got %v, want a 503 problem", answer)
		}
		// Package issuer sets a two-second retry delay for outages.
		if problem["retry_after"] != 2.0 || len(answer) != 1 {
			t.Errorf("got %v, want only an error with retry_after 2", answer)
		}
	}

	// Only Redis is down, which affects the item that starts a session.
	s.redis.SetError("LOADING")
	answers := s.listAnswers(s.send(s.tokensRequest("login", listOf(goodJSON, `{"subject":"user:bob","refresh":true}`, goodJSON))))
	wantUnavailable(answers[1])
	if answers[0]["access_token"] == nil || answers[2]["access_token"] == nil {
		t.Errorf("got %v, want tokens for items 0 and 2", answers)
	}

	// Vault is down too.
	s.vault.FailBackend(signer.ErrUnavailable)
	answers = s.listAnswers(s.send(s.tokensRequest("login", listOf(userRequests(1000)...))))
	for _, answer := range answers {
		wantUnavailable(answer)
	}
	if n := len(answers); n != 1000 {
		t.Errorf("got %d results, want 1000", n)
	}
	for _, logged := range []string{`"tokens":1000,"failed":1000,"error":"temporarily_unavailable`, `"tokens":3,"failed":1,"error":"temporarily_unavailable`} {
		if !strings.Contains(s.log.String(), logged) {
			t.Errorf("the log does not contain %s", logged)
		}
	}
}

type panickingUseCases struct{ httpapi.TokenService }

func (panickingUseCases) IssueList(context.Context, *issuer.Caller, []issuer.IssueRequest) ([]issuer.IssueResult, error) {
	down := &issuer.Error{Code: issuer.Unavailable, Description: "down"}
	return []issuer.IssueResult{{Err: down}, {Err: fmt.Errorf("%w: the secret is 42", issuer.ErrPanic)}, {Err: down}}, nil
}

func TestListWithABug(t *testing.T) {
	t.Parallel()
	s := newTestServer(t, func(c *httpapi.Config) { c.Service = panickingUseCases{} })
	w := s.send(s.tokensRequest("login", listOf(goodJSON, goodJSON, goodJSON)))
	answers := s.listAnswers(w)
	for i, status := range []float64{503, 500, 503} {
		if problem, _ := answers[i]["error"].(map[string]any); problem["status"] != status {
			t.Errorf("item %d: wrong status in %v", i, answers[i])
		}
	}
	if strings.Contains(w.Body.String(), "42") {
		t.Errorf("the response leaks the panic message: %s", w.Body)
	}
	if n := s.metric("signet_http_panics_total"); n != 1 {
		t.Errorf("got %v panics counted, want 1", n)
	}
	if record := s.accessLog()[0]; record["level"] != "ERROR" || record["error"] != "panic: the secret is 42" {
		t.Errorf("got log record %v, want the panic at level ERROR", record)
	}
}

// With Redis down, one item succeeds, one fails and two are rejected. Only the rejections are
// recorded.
func TestListRefusalsAreNoted(t *testing.T) {
	t.Parallel()
	notes := &schematest.Recorder{}
	s := newTestServer(t, func(c *httpapi.Config) { c.Emit = notes.Emit })
	s.redis.SetError("LOADING")
	body := listOf(goodJSON, `{"subject":"admin:root"}`, `{"subject":"user:bob","refresh":true}`, `{"sub":"x"}`)
	s.listAnswers(s.send(s.tokensRequest("login", body)))
	got := notes.Take(t)
	wantCodes := []string{"access_denied", "invalid_request"}
	if len(got) != len(wantCodes) {
		t.Fatalf("got records %+v, want two", got)
	}
	for i, r := range got {
		if r.Reason == "" || r.Remote == "" || r.TraceID == "" {
			t.Errorf("got record %+v, want a reason, an address and a trace ID", r)
		}
		// Reason, Remote and TraceID were checked above.
		want := audit.Record{
			Event: audit.EventRejected, ClientID: "login", Endpoint: "/v1/tokens", Code: wantCodes[i],
			Reason: r.Reason, Remote: r.Remote, TraceID: r.TraceID,
		}
		if !reflect.DeepEqual(r, want) {
			t.Errorf("got %+v, want %+v", r, want)
		}
	}
}

func TestListsOfOneClient(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	// Each batch starts with user:0, whose signature blocks until release is closed.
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
	var lists sync.WaitGroup
	long := listOf(append(userRequests(3), strings.Repeat(" ", 70_000)+goodJSON)...)
	for _, body := range []string{listOf(userRequests(3)...), long, listOf(userRequests(1)...)} {
		lists.Go(func() { s.listAnswers(s.send(s.tokensRequest("login", body))) })
		<-signing
	}

	// A fourth batch is rejected regardless of size.
	for _, body := range []string{listOf(goodJSON), long} {
		s.wantRefusal(s.send(s.tokensRequest("login", body)), http.StatusServiceUnavailable, "temporarily_unavailable")
	}
	if w := s.send(s.tokensRequest("login", goodJSON)); w.Code != http.StatusOK {
		t.Errorf("single request while batches are blocked: got status %d, want 200", w.Code)
	}

	// Completing the batches frees their slots.
	close(release)
	lists.Wait()
	s.listAnswers(s.send(s.tokensRequest("login", listOf(goodJSON))))
}

func TestListsOfAllClients(t *testing.T) {
	t.Parallel()
	var lists httpapi.ListLimiter
	var leave func()
	for i := range httpapi.MaxLists {
		client := strconv.Itoa(i % 4)
		var err error
		leave, err = lists.Enter(client)
		if err != nil {
			t.Fatalf("batch %d: %v", i+1, err)
		}
	}
	if _, err := lists.Enter("another"); err == nil {
		t.Errorf("accepted more than %d batches", httpapi.MaxLists)
	}
	leave()
	if _, err := lists.Enter("another"); err != nil {
		t.Errorf("after releasing a slot: %v", err)
	}
}
