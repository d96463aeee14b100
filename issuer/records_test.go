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

// Each signature's record includes the grant, authentication method and origin. A refresh
// also records the generation of the presented token, counting from 1.
func TestSignatureRecords(t *testing.T) {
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
	// A refresh with custom claims must produce the same kind of record.
	claims := map[string]json.RawMessage{"tenant": json.RawMessage(`"acme"`)}
	if _, err := h.Refresh(t.Context(), h.caller("login"), issuer.TokenRequest{Token: third.RefreshToken}, claims); err != nil {
		t.Fatal(err)
	}
	if n := h.issued("refresh_token", "main"); n != 3 {
		t.Errorf("counted %v refreshes, want 3", n)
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
	for _, request := range h.backend.Requests() {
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

// failingSessions fails Create and Commit while down is set, with different errors so that
// the records show different reasons.
type failingSessions struct {
	issuer.Sessions

	down bool
}

func (f *failingSessions) Create(ctx context.Context, family refresh.Family, s refresh.Session) (string, refresh.Session, error) {
	if f.down {
		return "", refresh.Session{}, refresh.ErrUnavailable
	}
	return f.Sessions.Create(ctx, family, s)
}

func (f *failingSessions) Commit(ctx context.Context, a *refresh.Attempt) (string, refresh.Session, error) {
	if f.down {
		return "", refresh.Session{}, refresh.ErrInvalid
	}
	return f.Sessions.Commit(ctx, a)
}

func TestUndeliveredTokenRecords(t *testing.T) {
	t.Parallel()
	recorder := &schematest.Recorder{}
	sessions := &failingSessions{}
	h := newHarness(t, func(c *issuer.Config) {
		sessions.Sessions = c.Sessions
		c.Sessions = sessions
		c.Emit = recorder.Emit
	})
	login := h.login()
	if got := recorder.Take(t); len(got) != 0 {
		t.Errorf("successful login: got records %+v, want none", got)
	}

	sessions.down = true
	_, err := h.Issue(t.Context(), h.caller("login"), issuer.IssueRequest{Subject: "user:alice", Refresh: true})
	h.wantCode(t, err, issuer.Unavailable)
	wantUndelivered(t, recorder, audit.Record{Subject: "user:alice", Reason: "temporarily_unavailable"})
	_, err = h.refresh("login", login.RefreshToken)
	h.wantCode(t, err, issuer.InvalidGrant)
	wantUndelivered(t, recorder, audit.Record{Subject: "user:alice", Reason: "invalid_grant"})
}

// wantUndelivered checks for exactly one new record: an undelivered session token for the
// login client, with want's Subject and Reason.
func wantUndelivered(t *testing.T, recorder *schematest.Recorder, want audit.Record) {
	t.Helper()
	got := recorder.Take(t)
	if len(got) != 1 {
		t.Fatalf("got records %+v, want 1", got)
	}
	if got[0].JTI == "" || got[0].SID == "" {
		t.Errorf("got record %+v, want jti and sid set", got[0])
	}
	want.Event = audit.EventUndelivered
	want.ClientID = "login"
	wantRecord(t, got[0], want)
}

// wantRecord compares got with want, filling in the fields that the harness sets for every
// caller. An empty JTI or SID in want matches any value.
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

// Revocations record what was revoked and by whom. Rejected requests and no-ops do not.
func TestRevocationRecords(t *testing.T) {
	t.Parallel()
	recorder := &schematest.Recorder{}
	h := newHarness(t, func(c *issuer.Config) { c.Emit = recorder.Emit })
	ctx := t.Context()
	wantRevoked := func(err error, want audit.Record) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		got := recorder.Take(t)
		if len(got) != 1 {
			t.Fatalf("got records %+v, want 1", got)
		}
		want.Event = audit.EventRevoked
		wantRecord(t, got[0], want)
	}
	wantNone := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if got := recorder.Take(t); len(got) != 0 {
			t.Errorf("got records %+v, want none", got)
		}
	}

	// Revoke an access token as its owner, then as another client.
	token := h.clientToken("orders", issuer.TokenRequest{})
	jti := h.claims(token).ID
	wantRevoked(h.Revoke(ctx, h.caller("orders"), token), audit.Record{ClientID: "orders", Kind: "token", JTI: jti, Subject: "orders"})
	wantNone(h.Revoke(ctx, h.caller("rival"), token))

	// Revoke a refresh token twice.
	login := h.login()
	sid := h.claims(login.AccessToken).SessionID
	wantRevoked(h.Revoke(ctx, h.caller("login"), login.RefreshToken), audit.Record{ClientID: "login", Kind: "session", SID: sid})
	wantNone(h.Revoke(ctx, h.caller("login"), login.RefreshToken))

	// Revoke a session by sid twice.
	sid = h.claims(h.login().AccessToken).SessionID
	_, err := h.RevokeSession(ctx, h.caller("admin"), sid, "")
	wantRevoked(err, audit.Record{ClientID: "admin", Kind: "session", SID: sid})
	_, err = h.RevokeSession(ctx, h.caller("admin"), sid, "")
	wantNone(err)

	// Revoke all of a subject's sessions at one client.
	h.login()
	_, _, err = h.RevokeSessions(ctx, h.caller("admin"), refresh.Owner{Subject: "user:alice", ClientID: "login"})
	wantRevoked(err, audit.Record{ClientID: "admin", Kind: "sessions", Subject: "user:alice", Owner: "login", Count: 1})

	// gateway lacks the sessions permission.
	_, _, err = h.RevokeSessions(ctx, h.caller("gateway"), refresh.Owner{Subject: "user:alice"})
	h.wantCode(t, err, issuer.AccessDenied)
	wantNone(nil)

	// A Redis error leaves the outcome unknown.
	h.redis.SetError("LOADING")
	_, _, err = h.RevokeSessions(ctx, h.caller("admin"), refresh.Owner{Subject: "user:alice"})
	h.wantCode(t, err, issuer.Unavailable)
	wantRevoked(nil, audit.Record{ClientID: "admin", Kind: "sessions", Subject: "user:alice", Reason: "not confirmed: temporarily_unavailable"})
}
