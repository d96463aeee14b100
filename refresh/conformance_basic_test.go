package refresh_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/refresh"
	"signet/testutil/expect"
)

// basicTests cover token rotation and the main reasons for rejecting a refresh token.
var basicTests = map[string]func(*fixture){
	"RefreshRotatesToken":             refreshRotatesToken,
	"OldTokensTriggerReuseDetection":  oldTokensTriggerReuseDetection,
	"RejectsRevokedSession":           rejectsRevokedSession,
	"RejectsMissingSession":           rejectsMissingSession,
	"RejectsForeignClient":            rejectsForeignClient,
	"ForeignClientCannotTriggerReuse": foreignClientCannotTriggerReuse,
	"RejectsForeignKey":               rejectsForeignKey,
	"CommitRepeatsChecks":             commitRepeatsChecks,
	"CheckIsReadOnly":                 checkIsReadOnly,
	"InspectHasNoSideEffects":         inspectHasNoSideEffects,
	"ErrorsDoNotLeakToken":            errorsDoNotLeakToken,
}

func refreshRotatesToken(f *fixture) {
	first, created := f.create()
	if len(first) != refresh.TokenLength || !strings.HasPrefix(first, "sgr_") {
		f.t.Fatalf("got a malformed token of length %d", len(first))
	}
	const idle, absolute = 24 * time.Hour, 72 * time.Hour // the suite's settings
	expect.Equal(f.t, "Generation", created.Generation, 1)
	expect.Equal(f.t, "LastUsedAt", created.LastUsedAt, created.CreatedAt)
	expect.Equal(f.t, "idle timeout", created.IdleExpiresAt.Sub(created.CreatedAt), idle)
	expect.Equal(f.t, "lifetime", created.ExpiresAt.Sub(created.CreatedAt), absolute)

	f.harness.Advance(20 * time.Millisecond) // so that the refresh is later than the creation
	a := f.mustCheck(first)
	wantSameSession(f.t, a.Session, created)
	second, session, err := f.store.Commit(f.ctx(), a)
	if err != nil {
		f.t.Fatalf("committing: %v", err)
	}

	wantSameSession(f.t, session, created)
	if second == first || session.Generation != 2 {
		f.t.Fatalf("got generation %d, want a new token of generation 2", session.Generation)
	}
	if !session.LastUsedAt.After(created.LastUsedAt) || session.IdleExpiresAt.Sub(session.LastUsedAt) != idle {
		f.t.Fatalf("got %+v after the refresh, want a later LastUsedAt and IdleExpiresAt = LastUsedAt + %v", session, idle)
	}
	f.mustRefresh(second)
	f.wantNoEvents()
}

func wantSameSession(t *testing.T, got, want refresh.Session) {
	t.Helper()
	expect.Equal(t, "SID", got.SID, want.SID)
	expect.Equal(t, "ClientID", got.ClientID, want.ClientID)
	expect.Equal(t, "Subject", got.Subject, want.Subject)
	expect.Equal(t, "Scope", got.Scope, want.Scope)
	if !slices.Equal(got.Audience, want.Audience) {
		t.Errorf("Audience = %q, want %q", got.Audience, want.Audience)
	}
	expect.Equal(t, "Label", got.Label, want.Label)
	expect.Equal(t, "AuthTime", got.AuthTime, want.AuthTime)
	expect.Equal(t, "CreatedAt", got.CreatedAt, want.CreatedAt)
	expect.Equal(t, "ExpiresAt", got.ExpiresAt, want.ExpiresAt)
}

// Presenting an old token is treated as reuse and revokes the session. The only exception
// is the token just before the newest, which is still in its grace period.
func oldTokensTriggerReuseDetection(f *fixture) {
	const newest = 5 // index in tokens
	for usedIndex := range newest - 1 {
		tokens, session := f.createGenerations(newest + 1)
		f.wantRejected(tokens[usedIndex], refresh.CauseReuse)
		f.wantEvents(refresh.EventReuse)
		f.wantInactive(session.SID)
		for _, token := range tokens {
			f.wantRejected(token, refresh.CauseRevoked)
		}
		f.wantNoEvents()
	}
}

func rejectsRevokedSession(f *fixture) {
	token, session := f.create()
	if _, err := f.store.Revoke(f.ctx(), session.SID, refresh.Owner{}); err != nil {
		f.t.Fatalf("revoking: %v", err)
	}
	f.wantRejected(token, refresh.CauseRevoked)
	f.wantNoEvents()
}

func rejectsMissingSession(f *fixture) {
	token, session := f.create()
	if err := f.harness.Redis.Del(f.ctx(), recordKey(session.SID)).Err(); err != nil {
		f.t.Fatalf("deleting: %v", err)
	}
	f.wantRejected(token, refresh.CauseAbsent)
	f.wantInactive(session.SID)
	f.wantNoEvents()
}

func rejectsForeignClient(f *fixture) {
	token, _ := f.create()
	_, _, err := f.refreshAs(f.ctx(), token, "other")
	f.wantCause(err, refresh.CauseClient)
	f.wantEvents(refresh.EventForeignClient)
	f.mustRefresh(token)
}

// When a client presents a used token that belongs to another client, the store must not
// treat it as reuse. Otherwise one client could log out another client's users.
func foreignClientCannotTriggerReuse(f *fixture) {
	tokens, session := f.createGenerations(4)
	_, _, err := f.refreshAs(f.ctx(), tokens[0], "other")
	f.wantCause(err, refresh.CauseClient)
	f.wantEvents(refresh.EventForeignClient)
	f.wantActive(session.SID)
	f.mustRefresh(tokens[3])
}

// If a session is bound to a DPoP key, presenting its tokens with the wrong key neither
// consumes the newest token nor triggers reuse detection. The client can continue with the
// right key, or with no key if it stops sending DPoP proofs.
func rejectsForeignKey(f *fixture) {
	boundSession := newSession()
	boundSession.BoundKey = "the browser's key"
	first, session := f.createAs(f.t, boundSession)
	newest := first
	for _, key := range []string{boundSession.BoundKey, boundSession.BoundKey, ""} {
		for _, token := range []string{first, newest} {
			_, err := f.store.Check(f.ctx(), token, client, "an attacker's key")
			f.wantCause(err, refresh.CauseKey)
		}
		a, err := f.store.Check(f.ctx(), newest, client, key)
		if err != nil {
			f.t.Fatalf("checking with key %q: %v", key, err)
		}
		newest, _, err = f.store.Commit(f.ctx(), a)
		if err != nil {
			f.t.Fatalf("committing: %v", err)
		}
	}
	f.wantActive(session.SID)
}

// If the session changes between Check and Commit, Commit fails for the same reason that a
// new call to Check would.
func commitRepeatsChecks(f *fixture) {
	for cause, change := range map[refresh.Cause]func(sid, token string){
		refresh.CauseRevoked: func(sid, _ string) {
			if _, err := f.store.Revoke(f.ctx(), sid, refresh.Owner{}); err != nil {
				f.t.Fatalf("revoking: %v", err)
			}
		},
		refresh.CauseAbsent: func(sid, _ string) { f.harness.Redis.Del(f.ctx(), recordKey(sid)) },
		refresh.CauseReuse: func(_, token string) {
			next, _ := f.mustRefresh(token)
			f.mustRefresh(next) // after only one refresh, the token would still be in its grace period
		},
		refresh.CauseTampered: func(sid, _ string) {
			// Swap in another session's record. Change its label too, because Commit
			// compares the record bodies, which might otherwise be identical.
			_, other := f.create()
			record := f.readRecord(f.t, other.SID)
			changed := strings.Replace(record, "Linux", "Minix", 1)
			f.writeRecord(f.t, sid, changed)
		},
	} {
		tokens, session := f.createGenerations(3)
		a := f.mustCheck(tokens[2])
		change(session.SID, tokens[2])
		_, _, err := f.store.Commit(f.ctx(), a)
		f.wantCause(err, cause)
		f.wantInactive(session.SID)
	}
}

func checkIsReadOnly(f *fixture) {
	tokens, session := f.createGenerations(3)
	before := f.readRecord(f.t, session.SID)
	for _, token := range tokens[1:] {
		if _, err := f.store.Check(f.ctx(), token, client, ""); err != nil {
			f.t.Fatalf("checking: %v", err)
		}
	}
	if f.readRecord(f.t, session.SID) != before {
		f.t.Fatalf("Check modified the record")
	}
	f.wantNoEvents()
}

func inspectHasNoSideEffects(f *fixture) {
	tokens, session := f.createGenerations(4)
	before := f.readRecord(f.t, session.SID)
	for _, token := range tokens[2:] {
		got, err := f.store.Inspect(f.ctx(), token, client)
		if err != nil {
			f.t.Fatalf("inspecting: %v", err)
		}
		wantSameSession(f.t, got.Session, session)
	}
	_, err := f.store.Inspect(f.ctx(), tokens[0], client)
	f.wantCause(err, refresh.CauseReuse)
	if f.readRecord(f.t, session.SID) != before {
		f.t.Fatalf("Inspect modified the record")
	}
	f.wantNoEvents()
	f.mustRefresh(tokens[3])
}

func errorsDoNotLeakToken(f *fixture) {
	tokens, _ := f.createGenerations(3)
	_, _, err := f.refresh(tokens[0])
	f.wantCause(err, refresh.CauseReuse)
	if strings.Contains(err.Error(), "sgr_") || strings.Contains(err.Error(), tokens[0][4:]) {
		f.t.Fatalf("the error contains the token")
	}
}
