package refresh_test

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
)

// tamperTests modify records and indexes, as anyone with write access to Redis could.
var tamperTests = map[string]func(*fixture){
	"TamperedBytes":             tamperedBytes,
	"TamperedRecordValue":       tamperedRecordValue,
	"TamperedIndexValue":        tamperedIndexValue,
	"TamperedRecordIsRevocable": tamperedRecordIsRevocable,
	"RejectsCopiedRecord":       rejectsCopiedRecord,
	"TamperingBeforeEachStep":   tamperingBeforeEachStep,
}

// Flipping a bit in any byte that the record MAC covers must cause the token to be
// rejected. If any other byte is changed, the refresh may succeed or fail, but a successful
// refresh must return the same session.
func tamperedBytes(f *fixture) {
	// Offsets of fields in the record. The MAC protects the absolute expiry and everything
	// from the MAC key version to the end of the record.
	const (
		absoluteExpiry      = 36
		afterAbsoluteExpiry = 42
		macVersion          = 43
		mac                 = 45
	)

	tokens, session := f.createGenerations(3)
	record := f.readRecord(f.t, session.SID)

	for i := range len(record) {
		protected := i >= macVersion || (i >= absoluteExpiry && i < afterAbsoluteExpiry)

		for _, mask := range []byte{0x01, 0x10} { // the bit to flip
			changed := []byte(record)
			changed[i] ^= mask
			f.writeRecord(f.t, session.SID, string(changed))
			f.takeEvents() // discard events from the previous iteration
			_, got, err := f.refresh(tokens[2])

			switch {
			case err == nil && protected:
				f.t.Fatalf("byte %d changed: the refresh succeeded although the MAC covers the byte", i)
			case err == nil:
				wantSameSession(f.t, got, session)
			case !errors.Is(err, refresh.ErrInvalid):
				f.t.Fatalf("byte %d changed: got %v, want ErrInvalid", i, err)
			case i >= mac:
				// The cause is predictable only for changes to the MAC or the body. A
				// changed key version, for example, may be mistaken for a retired version.
				f.wantCause(err, refresh.CauseTampered)
				f.wantEvents(refresh.EventTampered)
				f.wantInactive(session.SID)
			}
		}
	}

	f.writeRecord(f.t, session.SID, record)
	f.mustRefresh(tokens[2])
}

// Each step of a refresh must reject a record that was modified or deleted just before that
// step, and all steps must report the same cause. The resulting event must not include data
// from the untrusted record.
func tamperingBeforeEachStep(f *fixture) {
	f.configure(func(c *refresh.Config) { c.Grace = 0 })
	for mode, presented := range map[string]uint32{"check": 2, "commit": 2, "end": 1} {
		for _, cause := range []refresh.Cause{refresh.CauseTampered, refresh.CauseAbsent} {
			tokens, session := f.createGenerations(2)
			changed := strings.Replace(f.readRecord(f.t, session.SID), subject, "user:bob", 1)
			f.hooks.intercept(mode, func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
				if cause == refresh.CauseAbsent {
					f.harness.Redis.Del(ctx, recordKey(session.SID))
				} else {
					f.harness.Redis.Set(ctx, recordKey(session.SID), changed, longTime)
				}
				return next(ctx, cmd)
			})
			f.wantRejected(tokens[presented-1], cause)
			f.hooks.stopIntercepting()

			var want []refresh.Event
			if cause == refresh.CauseTampered {
				want = []refresh.Event{{Kind: refresh.EventTampered, SID: session.SID, ClientID: client, Presented: presented}}
			}
			if !slices.Equal(f.events, want) {
				f.t.Fatalf("%s before %s: got events %+v, want %+v", cause, mode, f.events, want)
			}
			f.takeEvents()
		}
	}
}

// recordHeader returns a record header whose absolute expiry is far in the future (the
// timestamp's first byte is 2). firstBytes is the header's two leading bytes, which hold
// the format and status. idleExpiry is the first byte of the idle expiry.
func recordHeader(firstBytes, idleExpiry string) string {
	const (
		generation, version = "\x00\x00\x00\x01", "\x00\x01" // version is the MAC key version
		timeSuffix          = "\x00\x00\x00\x00\x00"         // the last five bytes of a timestamp
		rotatedAt           = "\x01" + timeSuffix
		absoluteExpiry      = "\x02" + timeSuffix
		unused              = "\x00"
	)
	attempt := string(make([]byte, 16))
	return firstBytes + generation + version + attempt + rotatedAt + idleExpiry + timeSuffix + absoluteExpiry + unused + version
}

// invalidValueWriters returns a map from test case names to write functions. Each function sets
// the given Redis key to a value that is neither a valid record nor a valid index.
func (f *fixture) invalidValueWriters() map[string]func(key string) error {
	ctx := f.ctx()
	r := f.harness.Redis
	text := func(value string) func(string) error {
		return func(key string) error { return r.Set(ctx, key, value, longTime).Err() }
	}
	const macAndBody = "0123456789abcdef0123456789abcdef{}"
	return map[string]func(key string) error{
		"list":                              func(key string) error { return r.RPush(ctx, key, "x").Err() },
		"set":                               func(key string) error { return r.SAdd(ctx, key, "x").Err() },
		"hash":                              func(key string) error { return r.HSet(ctx, key, "status", "a").Err() },
		"empty string":                      text(""),
		"short string":                      text("garbage"),
		"long string":                       text(string(make([]byte, 4096))),
		"record without MAC":                text(recordHeader("1a", "\x02")),
		"record in an unknown format":       text(recordHeader("2a", "\x02") + macAndBody),
		"idle expiry after absolute expiry": text(recordHeader("1a", "\x03") + macAndBody),
		"record with decimal digits":        text(strings.Repeat("1 a 0000000001 00001 ", 10)),
	}
}

// If a record is replaced by garbage, each use of its tokens is rejected and reported.
// Listing still works, and the session can be revoked.
func tamperedRecordValue(f *fixture) {
	for name, write := range f.invalidValueWriters() {
		tokens, session := f.createGenerations(2)
		key := recordKey(session.SID)
		f.harness.Redis.Del(f.ctx(), key)
		if err := write(key); err != nil {
			f.t.Fatalf("writing %s: %v", name, err)
		}
		for _, token := range tokens {
			f.wantRejected(token, refresh.CauseTampered)
			f.wantEvents(refresh.EventTampered)
		}
		_, err := f.store.Inspect(f.ctx(), tokens[1], client)
		f.wantCause(err, refresh.CauseTampered)
		f.wantInactive(session.SID)
		if _, _, err := f.store.List(f.ctx(), refresh.ListRequest{Owner: refresh.Owner{Subject: subject}}); err != nil {
			f.t.Fatalf("%s: listing: %v", name, err)
		}
		if _, err := f.store.Revoke(f.ctx(), session.SID, refresh.Owner{}); err != nil {
			f.t.Fatalf("%s: revoking: %v", name, err)
		}
		f.wantRejected(tokens[1], refresh.CauseRevoked)
	}
}

// If the index of a subject or client is replaced by garbage, Create and List fail for that
// owner with ErrUnavailable until the Redis key is deleted. Existing sessions stay active,
// and RevokeAll can still revoke them.
func tamperedIndexValue(f *fixture) {
	for name, write := range f.invalidValueWriters() {
		token, session := f.loginToClient(f.uniqueName("alice"), f.uniqueName("web"))
		for key, owner := range map[string]refresh.Owner{
			subjectIndex(session.Subject): {Subject: session.Subject},
			clientIndex(session.ClientID): {ClientID: session.ClientID},
		} {
			f.harness.Redis.Del(f.ctx(), key)
			if err := write(key); err != nil {
				f.t.Fatalf("writing %s: %v", name, err)
			}
			_, _, err := f.store.Create(f.ctx(), refresh.Family{2}, session)
			f.wantUnavailable(err)
			_, _, err = f.store.List(f.ctx(), refresh.ListRequest{Owner: owner})
			f.wantUnavailable(err)
			f.wantAccepted(accessToken(session))
			token, _, err = f.refreshAs(f.ctx(), token, session.ClientID)
			if err != nil {
				f.t.Fatalf("%s: refreshing: %v", name, err)
			}
			f.harness.Redis.Del(f.ctx(), key)
			f.loginToClient(session.Subject, session.ClientID) // logins work again
		}

		// Corrupt the subject's index again. Write to another key and rename it, because
		// some of the write functions fail on an existing key. RevokeAll still revokes the
		// session, but it returns a count of 0 because it cannot read the index.
		index := subjectIndex(session.Subject)
		if err := write(index + "x"); err != nil {
			f.t.Fatalf("writing %s: %v", name, err)
		}
		f.harness.Redis.Rename(f.ctx(), index+"x", index)
		f.revokeAll(refresh.Owner{Subject: session.Subject}, 0)
		f.wantDenied(accessToken(session))
	}
}

// If a session's record is truncated, the store cannot tell which client owns the session.
// RevokeToken must still be able to revoke it.
func tamperedRecordIsRevocable(f *fixture) {
	token, session := f.create()
	record := f.readRecord(f.t, session.SID)
	f.writeRecord(f.t, session.SID, record[:len(record)-1])
	if _, err := f.store.RevokeToken(f.ctx(), token, client, false); err != nil {
		f.t.Fatalf("revoking: %v", err)
	}
	f.wantEvents(refresh.EventTampered)
	f.wantRejected(token, refresh.CauseRevoked)
}

// An attacker who overwrites their own session record with an administrator's must not gain
// the administrator's permissions.
func rejectsCopiedRecord(f *fixture) {
	token, session := f.create()
	_, adminSession := f.loginToClient("user:admin", client)
	f.writeRecord(f.t, session.SID, f.readRecord(f.t, adminSession.SID))
	f.wantRejected(token, refresh.CauseTampered)
	f.wantEvents(refresh.EventTampered)
}
