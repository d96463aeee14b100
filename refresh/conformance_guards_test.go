package refresh_test

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/refresh/refreshtest"
)

// guardTests cover checks that only a rare interleaving or a damaged record reaches.
var guardTests = map[string]func(*fixture){
	"FailedReadIsNoMissingSession": failedReadIsNoMissingSession,
	"DamagedBody":                  damagedBody,
	"HeaderDamagedBeforeCommit":    headerDamagedBeforeCommit,
	"DamagedRecordIsNotExpired":    damagedRecordIsNotExpired,
	"CreateKeepsTombstone":         createKeepsTombstone,
	"RevokeWithoutRecordKey":       revokeWithoutRecordKey,
	"ReuseIsReportedOnce":          reuseIsReportedOnce,
	"LastGenerationExpires":        lastGenerationExpires,
}

// Offsets of fields in a record.
const (
	generationOffset     = 2
	rotatedAtOffset      = 24
	idleExpiryOffset     = 30
	absoluteExpiryOffset = 36
	bodyOffset           = 77
)

func overwrite(record string, offset int, text string) string {
	return record[:offset] + text + record[offset+len(text):]
}

// failingGets is a go-redis hook that fails only the GET commands of each pipeline.
type failingGets struct{ hooks }

func (*failingGets) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		for _, cmd := range cmds {
			if get, ok := cmd.(*redis.StringCmd); ok {
				get.SetVal("")
				get.SetErr(io.EOF)
			}
		}
		return err
	}
}

func failedReadIsNoMissingSession(f *fixture) {
	_, session := f.create()
	f.harness.Redis.AddHook(&failingGets{})
	_, err := f.store.Revoke(f.ctx(), session.SID, refresh.Owner{ClientID: client})
	f.wantUnavailable(err)
}

func damagedBody(f *fixture) {
	token, session := f.create()
	record := f.readRecord(f.t, session.SID)
	times := record[bodyOffset : bodyOffset+12]
	for _, body := range []string{times[:1], times[:11], times + `[]`, times + `["","","",""]`} {
		f.writeRecord(f.t, session.SID, record[:bodyOffset]+body)
		f.wantRejected(token, refresh.CauseTampered)
	}
}

// A commit rewrites these times, so it must not hide the damage by doing so.
func headerDamagedBeforeCommit(f *fixture) {
	for _, offset := range []int{rotatedAtOffset, idleExpiryOffset} {
		token, session := f.create()
		a := f.mustCheck(token)
		f.writeRecord(f.t, session.SID, overwrite(f.readRecord(f.t, session.SID), offset, "\xff"))
		_, _, err := f.store.Commit(f.ctx(), a)
		f.wantCause(err, refresh.CauseTampered)
	}
}

func damagedRecordIsNotExpired(f *fixture) {
	token, session := f.create()
	expired := overwrite(f.readRecord(f.t, session.SID), idleExpiryOffset, "\x00")
	for _, record := range []string{expired[:bodyOffset], overwrite(expired, absoluteExpiryOffset, "\xff")} {
		f.writeRecord(f.t, session.SID, record)
		f.wantRejected(token, refresh.CauseTampered)
	}
}

func createKeepsTombstone(f *fixture) {
	family := refresh.NewFamily()
	token, _, err := f.store.Create(f.ctx(), family, newSession())
	f.must(err)
	_, err = f.store.RevokeToken(f.ctx(), token, client, false)
	f.must(err)
	_, _, err = f.store.Create(f.ctx(), family, newSession())
	f.wantUnavailable(err)
	f.wantRejected(token, refresh.CauseRevoked)
}

// The MAC key becomes unavailable after the token is verified, but before the record is.
func revokeWithoutRecordKey(f *fixture) {
	token, _ := f.create()
	f.hooks.intercept("check", func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		f.keys.SetDown(true)
		return next(ctx, cmd)
	})
	_, err := f.store.RevokeToken(f.ctx(), token, client, false)
	f.wantUnavailable(err)
	if !errors.Is(err, refreshtest.ErrKeysDown) {
		f.t.Fatalf("got error %v, want ErrKeysDown", err)
	}
}

// Another request revokes the session just after this one has detected reuse. The reuse must
// be reported unless that request has reported it.
func reuseIsReportedOnce(f *fixture) {
	for marker, want := range map[string][]refresh.EventKind{"\x00": {refresh.EventReuse}, "\x01": nil} {
		tokens, session := f.createGenerations(3)
		f.hooks.intercept("end", func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
			f.harness.Redis.Set(ctx, recordKey(session.SID), overwrite("1r"+strings.Repeat("\x00", 43), 8, marker), longTime)
			return next(ctx, cmd)
		})
		f.wantRejected(tokens[0], refresh.CauseReuse)
		f.wantEvents(want...)
	}
}

// The generation must not wrap around, which would make every used token current again.
func lastGenerationExpires(f *fixture) {
	tokens, session := f.createGenerations(1)
	f.writeRecord(f.t, session.SID, overwrite(f.readRecord(f.t, session.SID), generationOffset, "\xff\xff\xff\xfe"))
	last, _ := f.mustRefresh(f.store.WithGeneration(tokens[0], 1<<32-2))
	f.wantRejected(last, refresh.CauseExpired)
}
