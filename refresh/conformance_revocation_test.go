package refresh_test

import (
	"signet/refresh"
	"signet/testutil/expect"
)

var revokeTests = map[string]func(*fixture){
	"RevokeWithAnyGeneration": revokeWithAnyGeneration,
	"RevokeByOtherClient":     revokeByOtherClient,
	"RevokeAnyOwnersToken":    revokeAnyOwnersToken,
	"RevokeAnyTamperedToken":  revokeAnyTamperedToken,
	"RevokeIsIdempotent":      revokeIsIdempotent,
	"RevokeInvalidSIDs":       revokeInvalidSIDs,
}

// A session can be revoked with any of its tokens, even a used one.
func revokeWithAnyGeneration(f *fixture) {
	for g := range 5 {
		tokens, session := f.createGenerations(5)
		if _, err := f.store.RevokeToken(f.ctx(), tokens[g], client, false); err != nil {
			f.t.Fatalf("revoking with the token of generation %d: %v", g+1, err)
		}
		f.wantInactive(session.SID)
		f.wantRejected(tokens[4], refresh.CauseRevoked)
	}
	f.wantNoEvents()
}

// A client cannot revoke another client's token, and the attempt is reported.
func revokeByOtherClient(f *fixture) {
	token, session := f.create()
	_, err := f.store.RevokeToken(f.ctx(), token, "other", false)
	f.wantCause(err, refresh.CauseClient)
	f.wantEvents(refresh.EventForeignClient)
	f.wantActive(session.SID)
	f.mustRefresh(token)
}

// With anyOwner, RevokeToken revokes another client's session, and only that one, without an event.
func revokeAnyOwnersToken(f *fixture) {
	token, session := f.create()
	_, other := f.create()

	sid, err := f.store.RevokeToken(f.ctx(), token, "other", true)
	if err != nil {
		f.t.Fatalf("revoking: %v", err)
	}

	expect.Equal(f.t, "session ID", sid, session.SID)
	f.wantNoEvents()
	f.wantRejected(token, refresh.CauseRevoked)
	f.wantActive(other.SID)
}

// The event for a damaged record names the client that presented the token.
func revokeAnyTamperedToken(f *fixture) {
	var callers []string
	f.configure(func(c *refresh.Config) {
		c.Events = func(e refresh.Event) { callers = append(callers, e.ClientID) }
	})
	token, session := f.create()
	f.writeRecord(f.t, session.SID, f.readRecord(f.t, session.SID)+"x")

	if _, err := f.store.RevokeToken(f.ctx(), token, "other", true); err != nil {
		f.t.Fatalf("revoking: %v", err)
	}

	expect.Equal(f.t, "clients in the events", callers, []string{"other"})
	f.wantRejected(token, refresh.CauseRevoked)
}

// Revocation is idempotent. The tombstone that replaces the record is smaller than the
// record, and a refresh does not modify it.
func revokeIsIdempotent(f *fixture) {
	token, session := f.create()
	record := f.readRecord(f.t, session.SID)
	for range 3 {
		if _, err := f.store.Revoke(f.ctx(), session.SID, refresh.Owner{}); err != nil {
			f.t.Fatalf("revoking: %v", err)
		}
		if _, err := f.store.RevokeToken(f.ctx(), token, client, false); err != nil {
			f.t.Fatalf("revoking by token: %v", err)
		}
	}
	tombstone := f.readRecord(f.t, session.SID)
	if len(tombstone) >= len(record) {
		f.t.Fatalf("tombstone has %d bytes, want fewer than the record's %d", len(tombstone), len(record))
	}
	f.wantRejected(token, refresh.CauseRevoked)
	if f.readRecord(f.t, session.SID) != tombstone {
		f.t.Fatalf("a refresh changed the tombstone")
	}
}

// Revoking a malformed session ID succeeds without contacting Redis. Revoking an unknown
// session also succeeds.
func revokeInvalidSIDs(f *fixture) {
	before := f.hooks.count()
	for _, sid := range []string{"", "x", "../../../../../../..", "0123456789012345678901234567890", "012345678901234567890*", "0123456789\r\n9012345678"} {
		if _, err := f.store.Revoke(f.ctx(), sid, refresh.Owner{}); err != nil {
			f.t.Fatalf("revoking %q: %v", sid, err)
		}
		if sid != "" { // an empty sid means a token without a session, which stays valid
			f.wantInactive(sid)
		}
	}
	if sent := f.hooks.count() - before; sent != 0 {
		f.t.Fatalf("sent %d commands to Redis, want none", sent)
	}
	if _, err := f.store.Revoke(f.ctx(), refresh.Family{9, 9}.SID(), refresh.Owner{}); err != nil {
		f.t.Fatalf("revoking a session that never existed: %v", err)
	}
}
