package issuer_test

import (
	"context"
	"encoding/json"
	"reflect"
	"testing"

	"signet/audit"
	"signet/audit/schematest"
	"signet/clients"
	"signet/issuer"
	"signet/refresh"
)

// TestRecordsOfSignatures: the record of each signature names the grant, how the client
// authenticated, and where its request came from. For a refresh, the record also has the generation of
// the refresh token that the client presented. The first refresh token of a session has generation 1,
// the next one 2, and so on.
func TestRecordsOfSignatures(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	if _, err := h.Token(t.Context(), h.caller("orders"), clients.GrantClientCredentials, issuer.TokenRequest{}); err != nil {
		t.Fatal(err)
	}
	first, err := h.Issue(t.Context(), h.caller("login"), issuer.IssueRequest{Subject: "user:alice", Refresh: true})
	if err != nil {
		t.Fatal(err)
	}
	second := h.mustRefresh(first.RefreshToken)
	third := h.mustRefresh(second.RefreshToken)
	// Refresh is the use case for a refresh with custom claims. Its record must be like the others.
	claims := map[string]json.RawMessage{"tenant": json.RawMessage(`"acme"`)}
	if _, err := h.Refresh(t.Context(), h.caller("login"), issuer.TokenRequest{Token: third.RefreshToken}, claims); err != nil {
		t.Fatal(err)
	}
	if n := h.issued("refresh_token", "main"); n != 3 {
		t.Errorf("%v refreshes were counted, want 3", n)
	}

	type origin struct {
		grant                 string
		generation            uint32
		auth, remote, traceID string
	}
	want := func(grant string, generation uint32) origin {
		return origin{grant: grant, generation: generation, auth: "client_secret_post", remote: "10.0.0.1", traceID: "trace"}
	}
	var got []origin
	for _, request := range h.holder.Requests() {
		r := request.Record
		got = append(got, origin{grant: r.Grant, generation: r.Generation, auth: r.Auth, remote: r.Remote, traceID: r.TraceID})
	}
	wantAll := []origin{
		want("client_credentials", 0),
		want("issue", 0),
		want("refresh_token", 1),
		want("refresh_token", 2),
		want("refresh_token", 3),
	}
	if !reflect.DeepEqual(got, wantAll) {
		t.Errorf("records\n got %+v\nwant %+v", got, wantAll)
	}
}

// failingSessions is a store of sessions. While isDown is set, it can neither open nor refresh a
// session. The two errors differ, so that the test sees two reasons in the records.
type failingSessions struct {
	issuer.Sessions

	isDown bool
}

func (f *failingSessions) Create(ctx context.Context, family refresh.Family, s refresh.Session) (string, refresh.Session, error) {
	if f.isDown {
		return "", refresh.Session{}, refresh.ErrUnavailable
	}
	return f.Sessions.Create(ctx, family, s)
}

func (f *failingSessions) Commit(ctx context.Context, a *refresh.Attempt) (string, refresh.Session, error) {
	if f.isDown {
		return "", refresh.Session{}, refresh.ErrInvalid
	}
	return f.Sessions.Commit(ctx, a)
}

// TestWithheld: an access token was signed, but its session cannot be stored. No client gets the
// token, and a record says so and why. A login that succeeds leaves no such record.
func TestWithheld(t *testing.T) {
	t.Parallel()
	notes := &schematest.Recorder{}
	sessions := &failingSessions{}
	h := newHarness(t, func(c *issuer.Config) {
		sessions.Sessions = c.Sessions
		c.Sessions = sessions
		c.Emit = notes.Emit
	})
	login := h.login()
	if got := notes.Take(t); len(got) != 0 {
		t.Errorf("a login that succeeds has the records %+v, want none", got)
	}

	sessions.isDown = true
	_, err := h.Issue(t.Context(), h.caller("login"), issuer.IssueRequest{Subject: "user:alice", Refresh: true})
	h.wantCode(t, err, issuer.Unavailable)
	wantWithheld(t, notes, audit.Record{Subject: "user:alice", Reason: "temporarily_unavailable"})
	_, err = h.refresh("login", login.RefreshToken)
	h.wantCode(t, err, issuer.InvalidGrant)
	wantWithheld(t, notes, audit.Record{Subject: "user:alice", Reason: "invalid_grant"})
}

// wantWithheld fails the test unless there is exactly one new record, which says that the client
// login did not get the token of a session. Subject and Reason must be those of want.
func wantWithheld(t *testing.T, notes *schematest.Recorder, want audit.Record) {
	t.Helper()
	got := notes.Take(t)
	if len(got) != 1 {
		t.Fatalf("records %+v, want one", got)
	}
	if got[0].JTI == "" || got[0].SID == "" {
		t.Errorf("record %+v, want one with jti and sid", got[0])
	}
	want.Event = audit.EventUndelivered
	want.ClientID = "login"
	wantRecord(t, got[0], want)
}

// wantRecord fails the test unless a record is the wanted one. It adds to want the members that the
// harness sets for every caller. If want has no JTI or no SID, any value is right.
func wantRecord(t *testing.T, got, want audit.Record) {
	t.Helper()
	want.Auth = "client_secret_post"
	want.Remote = "10.0.0.1"
	want.TraceID = "trace"
	if want.JTI == "" {
		want.JTI = got.JTI
	}
	if want.SID == "" {
		want.SID = got.SID
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("record\n got %+v\nwant %+v", got, want)
	}
}

// TestRecordsOfRevocations: each request that ends a token or sessions leaves a record, which says
// what was ended and by which client. A request that ends nothing or is refused leaves none.
func TestRecordsOfRevocations(t *testing.T) {
	t.Parallel()
	notes := &schematest.Recorder{}
	h := newHarness(t, func(c *issuer.Config) { c.Emit = notes.Emit })
	ctx := t.Context()
	// wantRevoked fails the test unless err is nil and there is exactly one new record, which is want.
	wantRevoked := func(err error, want audit.Record) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		got := notes.Take(t)
		if len(got) != 1 {
			t.Fatalf("records %+v, want one", got)
		}
		want.Event = audit.EventRevoked
		wantRecord(t, got[0], want)
	}
	// wantNone fails the test unless err is nil and there is no new record.
	wantNone := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if got := notes.Take(t); len(got) != 0 {
			t.Errorf("records %+v, want none", got)
		}
	}

	// A client revokes its access token. Then another client tries to revoke the same token.
	token := h.clientToken("orders", issuer.TokenRequest{})
	jti := h.claims(token).ID
	wantRevoked(h.Revoke(ctx, h.caller("orders"), token), audit.Record{ClientID: "orders", Kind: "token", JTI: jti, Subject: "orders"})
	wantNone(h.Revoke(ctx, h.caller("rival"), token))

	// A client revokes its refresh token twice. The second request finds that the session has ended.
	login := h.login()
	sid := h.claims(login.AccessToken).SessionID
	wantRevoked(h.Revoke(ctx, h.caller("login"), login.RefreshToken), audit.Record{ClientID: "login", Kind: "session", SID: sid})
	wantNone(h.Revoke(ctx, h.caller("login"), login.RefreshToken))

	// A client ends a session by its sid, twice.
	sid = h.claims(h.login().AccessToken).SessionID
	_, err := h.EndSession(ctx, h.caller("admin"), sid, "")
	wantRevoked(err, audit.Record{ClientID: "admin", Kind: "session", SID: sid})
	_, err = h.EndSession(ctx, h.caller("admin"), sid, "")
	wantNone(err)

	// A client ends all sessions of a subject at one client.
	h.login()
	_, _, err = h.EndSessions(ctx, h.caller("admin"), refresh.Owner{Subject: "user:alice", ClientID: "login"})
	wantRevoked(err, audit.Record{ClientID: "admin", Kind: "sessions", Subject: "user:alice", Owner: "login", Count: 1})

	// A client that may not end sessions tries it.
	_, _, err = h.EndSessions(ctx, h.caller("gateway"), refresh.Owner{Subject: "user:alice"})
	h.wantCode(t, err, issuer.AccessDenied)
	wantNone(nil)

	// Redis answers with an error, so it is unknown whether the sessions were ended.
	h.redis.SetError("LOADING")
	_, _, err = h.EndSessions(ctx, h.caller("admin"), refresh.Owner{Subject: "user:alice"})
	h.wantCode(t, err, issuer.Unavailable)
	wantRevoked(nil, audit.Record{ClientID: "admin", Kind: "sessions", Subject: "user:alice", Reason: "not confirmed: temporarily_unavailable"})
}
