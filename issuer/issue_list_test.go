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

	"signet/audit"
	"signet/audit/schematest"
	"signet/clients"
	"signet/issuer"
	"signet/refresh"
	"signet/signer"
)

// requestsForUsers returns requests for tokens of user:0, user:1 and so on.
func requestsForUsers(n int) []issuer.IssueRequest {
	requests := make([]issuer.IssueRequest, n)
	for i := range requests {
		requests[i].Subject = fmt.Sprintf("user:%d", i)
	}
	return requests
}

// TestIssueList: some requests of a list are refused, the others get tokens. Each result is what
// the request would get alone, and is counted alone. The results are in the order of the
// requests.
func TestIssueList(t *testing.T) {
	t.Parallel()
	usage := &keyUsage{}
	h := newHarness(t, func(c *issuer.Config) { c.Usage = usage })
	tests := []struct {
		request issuer.IssueRequest
		want    issuer.Code // "" = a token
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
		t.Fatalf("%d results, %v; want %d", len(results), err, len(requests))
	}

	// In the table above, four requests get a token, and two are refused with InvalidRequest.
	if n := h.issued("issue", "main"); n != 4 {
		t.Errorf("%v tokens were counted, want 4", n)
	}
	if n := h.refused("issue", issuer.InvalidRequest); n != 2 {
		t.Errorf("%v refusals with %s were counted, want 2", n, issuer.InvalidRequest)
	}
	usage.want(t, []string{"main", "main", "main", "main"}, nil) // the ring of each issued token

	jtis := map[string]bool{}
	for i, r := range results {
		request := requests[i]
		if want := tests[i].want; want != "" {
			if r.Response != nil {
				t.Errorf("request %d: answer %+v, want none", i, r.Response)
			}
			_, alone := h.Issue(t.Context(), h.caller("login"), request)
			if got := h.wantError(t, r.Err, want); got.Error() != alone.Error() {
				t.Errorf("request %d: error %v, alone %v", i, got, alone)
			}
			continue
		}
		if r.Err != nil {
			t.Fatalf("request %d: %v", i, r.Err)
		}
		claims := h.claims(r.Response.AccessToken)
		if claims.Subject != request.Subject || len(claims.Custom) != len(request.Claims) {
			t.Errorf("request %d: claims %+v, want those of %+v", i, claims, request)
		}
		if jtis[claims.ID] {
			t.Errorf("request %d: another token has the same jti", i)
		}
		jtis[claims.ID] = true
		hasSession := r.Response.RefreshToken != "" && claims.SessionID != ""
		if hasSession != request.Refresh {
			t.Errorf("request %d: it has a session: %t, want %t", i, hasSession, request.Refresh)
		}
	}

	// The first request has a ttl of a minute, and the third one opens a session.
	if life := results[0].Response.ExpiresIn; life != seconds(time.Minute) {
		t.Errorf("the first token lives for %d seconds, want 60", life)
	}
	h.mustRefresh(results[2].Response.RefreshToken)
}

// TestIssueListWithoutRequests: an empty list has an empty result.
func TestIssueListWithoutRequests(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	if results, err := h.IssueList(t.Context(), h.caller("login"), nil); err != nil || len(results) != 0 {
		t.Errorf("%d results, %v; want none", len(results), err)
	}
}

// TestIssueListWithoutGrant: a client without the grant gets one error for the whole list, which
// is counted once.
func TestIssueListWithoutGrant(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	_, err := h.IssueList(t.Context(), h.caller("orders"), requestsForUsers(3))
	h.wantCode(t, err, issuer.UnauthorizedClient)
	if n := h.refused("issue", issuer.UnauthorizedClient); n != 1 {
		t.Errorf("%v refusals were counted, want 1", n)
	}
	if n := h.holder.SignCalls(); n != 0 {
		t.Errorf("%d signatures, want none", n)
	}
}

// TestIssueListWidth: at most ListConcurrency requests of a list are signed at the same time. This
// number is reached.
func TestIssueListWidth(t *testing.T) {
	t.Parallel()
	const width = 4
	h := newHarness(t, func(c *issuer.Config) { c.ListConcurrency = width })
	var begun, inFlight, maxInFlight atomic.Int64
	var firstRequests sync.WaitGroup // as many as may be signed at the same time
	firstRequests.Add(width)
	h.holder.OnSign(func(context.Context, *signer.Request) error {
		raiseTo(&maxInFlight, inFlight.Add(1))
		defer inFlight.Add(-1)
		if begun.Add(1) <= width {
			// The first requests wait for each other, so all of them are signed at the same time.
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
			t.Errorf("request %d: a token for %s, want %s", i, got, want)
		}
	}
	if n := maxInFlight.Load(); n != width {
		t.Errorf("up to %d requests were signed at the same time, want %d", n, width)
	}
}

// raiseTo sets a maximum to n, unless the maximum is larger already.
func raiseTo(maximum *atomic.Int64, n int64) {
	for {
		old := maximum.Load()
		if n <= old || maximum.CompareAndSwap(old, n) {
			return
		}
	}
}

// TestIssueListDeadline: Vault signs two tokens of a list and hangs at the third, until the
// deadline passes. The client gets the two tokens, and Unavailable for all other requests.
func TestIssueListDeadline(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *issuer.Config) { c.ListConcurrency = 1 })
	h.holder.OnSign(func(ctx context.Context, _ *signer.Request) error {
		if h.holder.SignCalls() > 2 {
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

// TestIssueListForACallerWhoIsGone: the caller closes the connection while the third token of a
// list is signed. After that, no token is signed. For each of the first two tokens, a record says
// that nobody got it, and neither of them is counted.
func TestIssueListForACallerWhoIsGone(t *testing.T) {
	t.Parallel()
	notes := &schematest.Recorder{}
	usage := &keyUsage{}
	h := newHarness(t, func(c *issuer.Config) {
		c.ListConcurrency = 1
		c.Emit = notes.Emit
		c.Usage = usage
	})
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	h.holder.OnSign(func(context.Context, *signer.Request) error {
		if h.holder.SignCalls() == 3 {
			leave()
		}
		return nil
	})
	requests := requestsForUsers(20)
	requests[1].Refresh = true
	results, err := h.IssueList(ctx, h.caller("login"), requests)
	h.wantCode(t, err, issuer.Unavailable)
	if results != nil {
		t.Errorf("results %+v, want none", results)
	}

	got := notes.Take(t)
	if len(got) != 2 {
		t.Fatalf("records %+v, want two", got)
	}
	for i, r := range got {
		wantRecord(t, r, audit.Record{
			Event: audit.EventUndelivered, JTI: h.holder.Requests()[i].Record.JTI, ClientID: "login",
			Subject: requests[i].Subject, Reason: "temporarily_unavailable",
		})
		if hasSession := r.SID != ""; hasSession != requests[i].Refresh {
			t.Errorf("record %d has the sid %q, want one: %t", i, r.SID, requests[i].Refresh)
		}
	}

	if n := h.issued("issue", "main"); n != 0 {
		t.Errorf("%v tokens were counted, want none", n)
	}
	usage.want(t, nil, nil)
}

// TestIssueListSessionLost: Redis cannot store the session of the second request. Only that
// request fails, and a record says that nobody got its access token.
func TestIssueListSessionLost(t *testing.T) {
	t.Parallel()
	notes := &schematest.Recorder{}
	h := newHarness(t, func(c *issuer.Config) {
		c.Emit = notes.Emit
		c.Sessions = &failingSessions{Sessions: c.Sessions, isDown: true}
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
	wantWithheld(t, notes, audit.Record{Subject: "user:1", Reason: "temporarily_unavailable"})
}

// panickingSessions is a store of sessions. While hasBug is set, it panics instead of opening or
// refreshing a session.
type panickingSessions struct {
	issuer.Sessions

	hasBug bool
}

func (p *panickingSessions) Create(ctx context.Context, f refresh.Family, s refresh.Session) (string, refresh.Session, error) {
	if p.hasBug {
		panic("a bug")
	}
	return p.Sessions.Create(ctx, f, s)
}

func (p *panickingSessions) Commit(ctx context.Context, a *refresh.Attempt) (string, refresh.Session, error) {
	if p.hasBug {
		panic("a bug")
	}
	return p.Sessions.Commit(ctx, a)
}

// TestIssueListSurvivesAPanic: the second request of a list panics after its access token was
// signed. The panic must not end the process. The other requests succeed, and a record says that
// nobody got that token.
func TestIssueListSurvivesAPanic(t *testing.T) {
	t.Parallel()
	notes := &schematest.Recorder{}
	h := newHarness(t, func(c *issuer.Config) {
		c.Emit = notes.Emit
		c.Sessions = &panickingSessions{Sessions: c.Sessions, hasBug: true}
	})
	requests := requestsForUsers(3)
	requests[1].Refresh = true
	results, err := h.IssueList(t.Context(), h.caller("login"), requests)
	if err != nil {
		t.Fatal(err)
	}
	h.wantCode(t, results[1].Err, issuer.ServerError)
	if !errors.Is(results[1].Err, issuer.ErrPanic) || !strings.Contains(results[1].Err.Error(), "a bug") {
		t.Errorf("got %v, want ErrPanic with the text of the panic", results[1].Err)
	}
	h.claims(results[0].Response.AccessToken)
	h.claims(results[2].Response.AccessToken)
	wantWithheld(t, notes, audit.Record{Subject: "user:1", Reason: "server_error"})
}

// TestPanicAfterTheSignature: a single request panics after its access token was signed. The panic
// reaches the caller of the Issuer, which is the HTTP server, and a record says that nobody got the
// token.
func TestPanicAfterTheSignature(t *testing.T) {
	t.Parallel()
	notes := &schematest.Recorder{}
	sessions := &panickingSessions{}
	h := newHarness(t, func(c *issuer.Config) {
		sessions.Sessions = c.Sessions
		c.Sessions = sessions
		c.Emit = notes.Emit
	})
	login := h.login()
	sessions.hasBug = true
	for name, ask := range map[string]func() (*issuer.Response, error){
		"issue": func() (*issuer.Response, error) {
			return h.Issue(t.Context(), h.caller("login"), issuer.IssueRequest{Subject: "user:alice", Refresh: true})
		},
		"refresh": func() (*issuer.Response, error) { return h.refresh("login", login.RefreshToken) },
	} {
		func() {
			defer func() {
				if p := recover(); p != "a bug" {
					t.Errorf("%s: the panic was %v, want that of the store", name, p)
				}
			}()
			response, err := ask()
			t.Errorf("%s: returned %+v, %v; want a panic", name, response, err)
		}()
		wantWithheld(t, notes, audit.Record{Subject: "user:alice", Reason: "server_error"})
	}
}

// TestIssueListOfAChangedClient: the client's policy changes while the second token of a list is signed. The client
// gets the first token only.
func TestIssueListOfAChangedClient(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *issuer.Config) { c.ListConcurrency = 1 })
	caller := h.caller("login")
	h.holder.OnSign(func(context.Context, *signer.Request) error {
		if h.holder.SignCalls() == 2 {
			h.changePolicy("login", func(e *clients.Entry) { e.Subjects = []string{"nobody"} })
		}
		return nil
	})
	results, err := h.IssueList(t.Context(), caller, requestsForUsers(3))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []error{nil, issuer.ErrClientChanged, issuer.ErrClientChanged} {
		if !errors.Is(results[i].Err, want) {
			t.Errorf("request %d: %v, want %v", i, results[i].Err, want)
		}
	}
}
