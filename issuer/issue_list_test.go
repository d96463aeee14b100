package issuer_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/admin/clientsfile"
	"signet/audit"
	"signet/audit/schematest"
	"signet/issuer"
	"signet/refresh"
	"signet/signer"
)

// requestsForUsers returns n requests whose subjects are user:0, user:1 and so on.
func requestsForUsers(n int) []issuer.IssueRequest {
	requests := make([]issuer.IssueRequest, n)
	for i := range requests {
		requests[i].Subject = fmt.Sprintf("user:%d", i)
	}
	return requests
}

// Each request in a list is handled, and counted in the metrics, as if it had been sent on
// its own.
func TestIssueList(t *testing.T) {
	t.Parallel()
	usage := &keyUsage{}
	h := newHarness(t, func(c *issuer.Config) { c.Usage = usage })
	tests := []struct {
		request issuer.IssueRequest
		want    issuer.Code // empty for success
	}{
		{request: issuer.IssueRequest{Subject: "user:alice", Scope: "profile", TTL: time.Minute}},
		{request: issuer.IssueRequest{Subject: "admin:root"}, want: issuer.AccessDenied},
		{request: issuer.IssueRequest{Subject: "user:bob", Refresh: true, Label: "Firefox"}},
		{request: issuer.IssueRequest{Subject: "user:carol", Claims: map[string]json.RawMessage{"sub": json.RawMessage(`"x"`)}}, want: issuer.InvalidRequest},
		{request: issuer.IssueRequest{Subject: "user:dave", Claims: map[string]json.RawMessage{"tenant": json.RawMessage(`"acme"`)}}},
		{request: issuer.IssueRequest{Subject: "user:erin", Scope: "root"}, want: issuer.InvalidScope},
		{request: issuer.IssueRequest{}, want: issuer.InvalidRequest},
		{request: issuer.IssueRequest{Subject: "user:frank", Audience: []string{"https://evil.example.com"}}, want: issuer.InvalidTarget},
		{request: issuer.IssueRequest{Subject: "user:alice"}},
	}
	var requests []issuer.IssueRequest
	for _, test := range tests {
		requests = append(requests, test.request)
	}
	results, err := h.IssueList(t.Context(), h.caller("login"), requests)
	if err != nil || len(results) != len(requests) {
		t.Fatalf("got %d results, %v; want %d", len(results), err, len(requests))
	}

	if n := h.issuedCount("issue", "main"); n != 4 {
		t.Errorf("counted %v tokens, want 4", n)
	}
	if n := h.rejectedCount("issue", issuer.InvalidRequest); n != 2 {
		t.Errorf("counted %v %s rejections, want 2", n, issuer.InvalidRequest)
	}
	usage.check(t, []string{"main", "main", "main", "main"}, nil) // the ring of each issued token

	jtis := map[string]bool{}
	for i, r := range results {
		request := requests[i]
		if want := tests[i].want; want != "" {
			if r.Response != nil {
				t.Errorf("request %d: got response %+v, want none", i, r.Response)
			}
			_, singleErr := h.Issue(t.Context(), h.caller("login"), request)
			if got := h.wantError(t, r.Err, want); got.Error() != singleErr.Error() {
				t.Errorf("request %d: got error %v, want %v (the error that Issue returns)", i, got, singleErr)
			}
			continue
		}
		if r.Err != nil {
			t.Fatalf("request %d: %v", i, r.Err)
		}
		claims := h.claims(r.Response.AccessToken)
		if claims.Subject != request.Subject || len(claims.Custom) != len(request.Claims) {
			t.Errorf("request %d: claims %+v do not match %+v", i, claims, request)
		}
		if jtis[claims.ID] {
			t.Errorf("request %d: duplicate jti", i)
		}
		jtis[claims.ID] = true
		hasSession := r.Response.RefreshToken != "" && claims.SessionID != ""
		if hasSession != request.Refresh {
			t.Errorf("request %d: has session = %t, want %t", i, hasSession, request.Refresh)
		}
	}

	// The first request sets a TTL, and the third starts a session.
	if ttl := results[0].Response.ExpiresIn; ttl != seconds(time.Minute) {
		t.Errorf("expires_in = %d, want 60", ttl)
	}
	h.mustRefresh(results[2].Response.RefreshToken)
}

func TestIssueListEmpty(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	if results, err := h.IssueList(t.Context(), h.caller("login"), nil); err != nil || len(results) != 0 {
		t.Errorf("got %d results, %v; want none", len(results), err)
	}
}

// If the client lacks the issue grant, the whole list fails, and the metrics count a single
// rejection.
func TestIssueListWithoutGrant(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	_, err := h.IssueList(t.Context(), h.caller("orders"), requestsForUsers(3))
	h.wantCode(t, err, issuer.UnauthorizedClient)
	if n := h.rejectedCount("issue", issuer.UnauthorizedClient); n != 1 {
		t.Errorf("counted %v rejections, want 1", n)
	}
	if n := h.backend.SignCalls(); n != 0 {
		t.Errorf("got %d signatures, want none", n)
	}
}

func TestIssueListConcurrencyLimit(t *testing.T) {
	t.Parallel()
	const limit = 4
	h := newHarness(t, func(c *issuer.Config) { c.ListConcurrency = limit })
	var started, inFlight, maxInFlight atomic.Int64
	var firstRequests sync.WaitGroup // tracks the first wave of concurrent requests
	firstRequests.Add(limit)

	h.backend.OnSign(func(context.Context, *signer.Request) error {
		updateMax(&maxInFlight, inFlight.Add(1))
		defer inFlight.Add(-1)
		if started.Add(1) <= limit {
			// Block until the concurrency limit is reached.
			firstRequests.Done()
			firstRequests.Wait()
		}
		return nil
	})

	results, err := h.IssueList(t.Context(), h.caller("login"), requestsForUsers(50))
	if err != nil {
		t.Fatal(err)
	}

	for i, r := range results {
		if r.Err != nil {
			t.Fatalf("request %d: %v", i, r.Err)
		}
		if got, want := h.claims(r.Response.AccessToken).Subject, fmt.Sprintf("user:%d", i); got != want {
			t.Errorf("request %d: subject = %s, want %s", i, got, want)
		}
	}

	if n := maxInFlight.Load(); n != limit {
		t.Errorf("peak concurrency = %d, want %d", n, limit)
	}
}

// updateMax atomically sets maximum to n if n is larger.
func updateMax(maximum *atomic.Int64, n int64) {
	for {
		old := maximum.Load()
		if n <= old || maximum.CompareAndSwap(old, n) {
			return
		}
	}
}

// If Vault hangs until the deadline, the client still receives the tokens that were already
// signed.
func TestIssueListDeadline(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *issuer.Config) { c.ListConcurrency = 1 })
	h.backend.OnSign(func(ctx context.Context, _ *signer.Request) error {
		if h.backend.SignCalls() > 2 {
			<-ctx.Done()
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	results, err := h.IssueList(ctx, h.caller("login"), requestsForUsers(20))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results[:2] {
		h.claims(r.Response.AccessToken)
	}
	for _, r := range results[2:] {
		h.wantCode(t, r.Err, issuer.Unavailable)
	}
}

// Signing stops if the client disconnects. Tokens that were already signed are recorded as
// undelivered and are not counted as issued.
func TestIssueListCanceled(t *testing.T) {
	t.Parallel()
	recorder := &schematest.Recorder{}
	usage := &keyUsage{}
	h := newHarness(t, func(c *issuer.Config) {
		c.ListConcurrency = 1
		c.Emit = recorder.Emit
		c.Usage = usage
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	h.backend.OnSign(func(context.Context, *signer.Request) error {
		if h.backend.SignCalls() == 3 {
			cancel()
		}
		return nil
	})
	requests := requestsForUsers(20)
	requests[1].Refresh = true
	results, err := h.IssueList(ctx, h.caller("login"), requests)
	h.wantCode(t, err, issuer.Unavailable)
	if results != nil {
		t.Errorf("got results %+v, want none", results)
	}

	got := recorder.Take(t)
	if len(got) != 2 {
		t.Fatalf("got records %+v, want 2", got)
	}
	for i, r := range got {
		wantRecord(t, r, audit.Record{
			Event: audit.EventUndelivered, JTI: h.backend.Requests()[i].Record.JTI, ClientID: "login",
			Subject: requests[i].Subject, Reason: "temporarily_unavailable",
		})
		if hasSession := r.SID != ""; hasSession != requests[i].Refresh {
			t.Errorf("record %d: sid = %q, want a session: %t", i, r.SID, requests[i].Refresh)
		}
	}

	if n := h.issuedCount("issue", "main"); n != 0 {
		t.Errorf("counted %v tokens, want none", n)
	}
	usage.check(t, nil, nil)
}

// If one request's session cannot be stored, the other requests in the list still succeed.
func TestIssueListSessionStoreFailure(t *testing.T) {
	t.Parallel()
	recorder := &schematest.Recorder{}
	h := newHarness(t, func(c *issuer.Config) {
		c.Emit = recorder.Emit
		c.Sessions = &failingSessions{Sessions: c.Sessions, down: true}
	})
	requests := requestsForUsers(3)
	requests[1].Refresh = true
	results, err := h.IssueList(t.Context(), h.caller("login"), requests)
	if err != nil {
		t.Fatal(err)
	}
	h.wantCode(t, results[1].Err, issuer.Unavailable)
	h.claims(results[0].Response.AccessToken)
	h.claims(results[2].Response.AccessToken)
	wantUndelivered(t, recorder, audit.Record{Subject: "user:1", Reason: "temporarily_unavailable"})
}

// panickingSessions is a session store whose Create and Commit methods panic while the
// panics field is true.
type panickingSessions struct {
	issuer.Sessions

	panics bool
}

func (p *panickingSessions) Create(ctx context.Context, f refresh.Family, s refresh.Session) (string, refresh.Session, error) {
	if p.panics {
		panic("simulated bug")
	}
	return p.Sessions.Create(ctx, f, s)
}

func (p *panickingSessions) Commit(ctx context.Context, a *refresh.Attempt) (string, refresh.Session, error) {
	if p.panics {
		panic("simulated bug")
	}
	return p.Sessions.Commit(ctx, a)
}

// If a request panics after its token is signed, only that request fails, and the token is
// recorded as undelivered.
func TestIssueListRecoversFromPanic(t *testing.T) {
	t.Parallel()
	recorder := &schematest.Recorder{}
	h := newHarness(t, func(c *issuer.Config) {
		c.Emit = recorder.Emit
		c.Sessions = &panickingSessions{Sessions: c.Sessions, panics: true}
	})
	requests := requestsForUsers(3)
	requests[1].Refresh = true
	results, err := h.IssueList(t.Context(), h.caller("login"), requests)
	if err != nil {
		t.Fatal(err)
	}
	h.wantCode(t, results[1].Err, issuer.ServerError)
	if !errors.Is(results[1].Err, issuer.ErrPanic) || !strings.Contains(results[1].Err.Error(), "simulated bug") {
		t.Errorf("got %v, want ErrPanic with the panic value", results[1].Err)
	}
	h.claims(results[0].Response.AccessToken)
	h.claims(results[2].Response.AccessToken)
	wantUndelivered(t, recorder, audit.Record{Subject: "user:1", Reason: "server_error"})
}

// In operations other than IssueList, a panic propagates to the HTTP server, but the signed
// token is still recorded as undelivered.
func TestPanicAfterSigning(t *testing.T) {
	t.Parallel()
	recorder := &schematest.Recorder{}
	sessions := &panickingSessions{}
	h := newHarness(t, func(c *issuer.Config) {
		sessions.Sessions = c.Sessions
		c.Sessions = sessions
		c.Emit = recorder.Emit
	})
	login := h.login()
	sessions.panics = true

	for name, call := range map[string]func() (*issuer.Response, error){
		"issue": func() (*issuer.Response, error) {
			return h.Issue(t.Context(), h.caller("login"), issuer.IssueRequest{Subject: "user:alice", Refresh: true})
		},
		"refresh": func() (*issuer.Response, error) { return h.refresh("login", login.RefreshToken) },
	} {
		t.Run(name, func(t *testing.T) {
			func() {
				defer func() {
					if p := recover(); p != "simulated bug" {
						t.Errorf("recovered %v, want the store's panic", p)
					}
				}()
				response, err := call()
				t.Errorf("returned %+v, %v; want a panic", response, err)
			}()

			wantUndelivered(t, recorder, audit.Record{Subject: "user:alice", Reason: "server_error"})
		})
	}
}

// If the client's policy changes while a list is being processed, only the tokens signed
// before the change are delivered.
func TestIssueListClientChanged(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *issuer.Config) { c.ListConcurrency = 1 })
	caller := h.caller("login")
	h.backend.OnSign(func(context.Context, *signer.Request) error {
		if h.backend.SignCalls() == 2 {
			h.changePolicy("login", func(e *clientsfile.Entry) { e.Subjects = []string{"nobody"} })
		}
		return nil
	})
	results, err := h.IssueList(t.Context(), caller, requestsForUsers(3))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []error{nil, issuer.ErrClientChanged, issuer.ErrClientChanged} {
		if !errors.Is(results[i].Err, want) {
			t.Errorf("request %d: got %v, want %v", i, results[i].Err, want)
		}
	}
}
