package refreshtest

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
)

// tamperTests change records and indexes, as another program could that can write to Redis.
var tamperTests = map[string]func(*fixture){
	"TamperedBytes":             tamperedBytes,
	"TamperedRecordValue":       tamperedRecordValue,
	"TamperedIndexValue":        tamperedIndexValue,
	"TamperedRecordIsRevocable": tamperedIsRevocable,
	"MovedRecordIsTampered":     movedRecord,
	"ChangedBeforeEachStep":     changedBeforeEachStep,
}

// tamperedBytes: each byte of a record is changed, one at a time, and then the client refreshes. A part
// of the bytes is protected by the seal, which is a MAC in the record. If one of these bytes is changed,
// the token must be refused. After a change of any other byte the refresh may succeed or fail, but a
// successful refresh must return the same session.
func tamperedBytes(f *fixture) {
	// Offsets of the fields in a record. The seal protects the absolute end, and everything from the
	// version of the seal's key on.
	const (
		absoluteEnd      = 36
		afterAbsoluteEnd = 42
		sealVersion      = 43
		seal             = 45
	)
	tokens, session := f.generations(3)
	record := f.readRecord(f.t, session.SID)
	for i := range len(record) {
		isSealed := i >= sealVersion || (i >= absoluteEnd && i < afterAbsoluteEnd)
		for _, mask := range []byte{0x01, 0x10} { // the bit to change
			changed := []byte(record)
			changed[i] ^= mask
			f.writeRecord(f.t, session.SID, string(changed))
			f.takeEvents() // the events of the previous change do not count
			_, got, err := f.refresh(tokens[2])
			switch {
			case err == nil && isSealed:
				f.t.Fatalf("byte %d changed: the refresh succeeded, although the byte is sealed", i)
			case err == nil:
				wantSame(f.t, got, session)
			case !errors.Is(err, refresh.ErrInvalid):
				f.t.Fatalf("byte %d changed: %v, want ErrInvalid", i, err)
			case i >= seal:
				// The cause is only certain for the seal and the body. A changed version of the seal's
				// key, for example, may count as a retired version.
				f.wantCause(err, refresh.CauseTampered)
				f.wantEvents(refresh.EventTampered)
				f.wantEnded(session.SID)
			}
		}
	}
	f.writeRecord(f.t, session.SID, record)
	f.mustRefresh(tokens[2])
}

// changedBeforeEachStep: the record gets another body, or is deleted, just before a call of the protocol script. Each
// step must refuse the token for the same cause. The event tells nothing from a record that cannot be trusted.
func changedBeforeEachStep(f *fixture) {
	f.configure(func(c *refresh.Config) { c.Grace = 0 })
	for mode, presented := range map[string]uint32{"check": 2, "commit": 2, "end": 1} {
		for _, cause := range []refresh.Cause{refresh.CauseTampered, refresh.CauseAbsent} {
			tokens, session := f.generations(2)
			changed := strings.Replace(f.readRecord(f.t, session.SID), subject, "user:bob", 1)
			f.hooks.intercept(mode, func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
				if cause == refresh.CauseAbsent {
					f.harness.Redis.Del(ctx, recordKey(session.SID))
				} else {
					f.harness.Redis.Set(ctx, recordKey(session.SID), changed, forever)
				}
				return next(ctx, cmd)
			})
			f.wantRefused(tokens[presented-1], cause)
			f.hooks.stopIntercepting()

			var want []refresh.Event
			if cause == refresh.CauseTampered {
				want = []refresh.Event{{Kind: refresh.EventTampered, SID: session.SID, ClientID: client, Presented: presented}}
			}
			if !slices.Equal(f.events, want) {
				f.t.Fatalf("%s before %s: events %+v, want %+v", cause, mode, f.events, want)
			}
			f.takeEvents()
		}
	}
}

// recordHead returns the head of a record, which is the part before the seal. The session in the record
// ends far in the future. firstBytes are the record's format and status. idleEnd is the first byte of the
// idle end; the first byte of the absolute end is 2.
func recordHead(firstBytes, idleEnd string) string {
	const (
		generation, version = "\x00\x00\x00\x01", "\x00\x01" // version is that of a MAC key
		rest                = "\x00\x00\x00\x00\x00"         // the other five bytes of a time
		rotatedAt           = "\x01" + rest
		absoluteEnd         = "\x02" + rest
		repeats             = "\x00"
	)
	attempt := string(make([]byte, 16))
	return firstBytes + generation + version + attempt + rotatedAt + idleEnd + rest + absoluteEnd + repeats + version
}

// invalidValues returns functions by the name of what they write. Each function writes a value under the
// given key. The value is neither a valid record nor a valid index.
func (f *fixture) invalidValues() map[string]func(key string) error {
	ctx := f.ctx()
	r := f.harness.Redis
	text := func(value string) func(string) error {
		return func(key string) error { return r.Set(ctx, key, value, forever).Err() }
	}
	const sealAndBody = "0123456789abcdef0123456789abcdef{}"
	return map[string]func(key string) error{
		"list":                        func(key string) error { return r.RPush(ctx, key, "x").Err() },
		"set":                         func(key string) error { return r.SAdd(ctx, key, "x").Err() },
		"hash":                        func(key string) error { return r.HSet(ctx, key, "status", "a").Err() },
		"empty text":                  text(""),
		"short text":                  text("garbage"),
		"long text":                   text(string(make([]byte, 4096))),
		"record without seal":         text(recordHead("1a", "\x02")),
		"record of an unknown format": text(recordHead("2a", "\x02") + sealAndBody),
		"idle end after absolute end": text(recordHead("1a", "\x03") + sealAndBody),
		"record with decimal digits":  text(strings.Repeat("1 a 0000000001 00001 ", 10)),
	}
}

// tamperedRecordValue: the record of a session is replaced by a value that is no record. The tokens
// of the session are refused, and each refusal is reported. The subject's sessions can still be listed,
// and the damaged session can be revoked.
func tamperedRecordValue(f *fixture) {
	for name, write := range f.invalidValues() {
		tokens, session := f.generations(2)
		key := recordKey(session.SID)
		f.harness.Redis.Del(f.ctx(), key)
		if err := write(key); err != nil {
			f.t.Fatalf("writing %s: %v", name, err)
		}
		for _, token := range tokens {
			f.wantRefused(token, refresh.CauseTampered)
			f.wantEvents(refresh.EventTampered)
		}
		_, err := f.store.Inspect(f.ctx(), tokens[1], client)
		f.wantCause(err, refresh.CauseTampered)
		f.wantEnded(session.SID)
		if _, _, err := f.store.List(f.ctx(), refresh.ListRequest{Owner: refresh.Owner{Subject: subject}}); err != nil {
			f.t.Fatalf("%s: listing: %v", name, err)
		}
		if _, err := f.store.Revoke(f.ctx(), session.SID, refresh.Owner{}); err != nil {
			f.t.Fatalf("%s: revoking: %v", name, err)
		}
		f.wantRefused(tokens[1], refresh.CauseRevoked)
	}
}

// tamperedIndexValue: each subject and each client has an index, which lists its sessions. Here an index
// is replaced by a value that is no index. Until somebody deletes the key, new logins of the subject or
// client fail with ErrUnavailable, and so do lists of its sessions. Existing sessions stay active, and
// RevokeAll can still end them.
func tamperedIndexValue(f *fixture) {
	for name, write := range f.invalidValues() {
		token, session := f.loginAt(f.uniqueName("alice"), f.uniqueName("web"))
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
			f.loginAt(session.Subject, session.ClientID) // succeeds again
		}

		// Replace the subject's index once more, and revoke. Some of the functions fail if the key
		// exists, so they write under another key, which is then renamed. RevokeAll ends the session,
		// but reports 0 ended sessions, because the index that it counts by cannot be read.
		index := subjectIndex(session.Subject)
		if err := write(index + "x"); err != nil {
			f.t.Fatalf("writing %s: %v", name, err)
		}
		f.harness.Redis.Rename(f.ctx(), index+"x", index)
		f.revokeAll(refresh.Owner{Subject: session.Subject}, 0)
		f.wantDenied(accessToken(session))
	}
}

// tamperedIsRevocable: the last byte of a record is missing. So the record's JSON cannot be parsed, and
// the session's client is unknown. The session can still be revoked with its token.
func tamperedIsRevocable(f *fixture) {
	token, session := f.create()
	record := f.readRecord(f.t, session.SID)
	f.writeRecord(f.t, session.SID, record[:len(record)-1])
	if _, err := f.store.RevokeToken(f.ctx(), token, client); err != nil {
		f.t.Fatalf("revoking: %v", err)
	}
	f.wantEvents(refresh.EventTampered)
	f.wantRefused(token, refresh.CauseRevoked)
}

// movedRecord: an attacker has a session, and can write to Redis. The attacker replaces the record of
// this session by the record of an administrator's session. The attacker's token must be refused.
// Otherwise the token would give the rights of the administrator.
func movedRecord(f *fixture) {
	token, session := f.create()
	_, admins := f.loginAt("user:admin", client)
	f.writeRecord(f.t, session.SID, f.readRecord(f.t, admins.SID))
	f.wantRefused(token, refresh.CauseTampered)
	f.wantEvents(refresh.EventTampered)
}
