package refresh_test

import (
	"context"
	"io"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
)

// faultTests inject faults into the store's Redis commands. The first argument to
// hooks.intercept is a mode of protocol.lua: "check" and "commit" are the two phases of a
// refresh, and "end" revokes the session after reuse is detected.
var faultTests = map[string]func(*fixture){
	"CommitSentTwice":                  commitSentTwice,
	"CommitResponseLost":               commitResponseLost,
	"CommitResponseLostTwice":          commitResponseLostTwice,
	"CommitCompletesAfterCancel":       commitCompletesAfterCancel,
	"CommitDoesNotStartAfterCancel":    commitDoesNotStartAfterCancel,
	"DelayedDuplicateCommits":          delayedDuplicateCommits,
	"LateCommitIsIgnored":              lateCommitIsIgnored,
	"RevocationCompletesAfterCancel":   revocationCompletesAfterCancel,
	"CreateCompletesAfterCancel":       createCompletesAfterCancel,
	"CancelReturnsErrUnavailable":      cancelReturnsErrUnavailable,
	"ReuseReportedIfRevocationFails":   revocationFails,
	"ReuseReportedIfResponseIsLost":    revocationResponseLost,
	"CreateSentTwice":                  createSentTwice,
	"RedisErrorsReturnErrUnavailable":  redisErrors,
	"ScriptsAreResentAfterScriptFlush": scriptFlush,
	"NoRevocationAfterProcessPause":    processPause,
	"ProcessPauseBeforeCommit":         processPauseBeforeCommit,
}

// A commit that is delivered twice is not treated as reuse, even without a grace period,
// and it advances the generation only once.
func commitSentTwice(f *fixture) {
	f.configure(func(c *refresh.Config) { c.Grace = 0 })
	token, _ := f.create()
	f.hooks.intercept("commit", sendTwice)
	for generation := uint32(2); generation < 6; generation++ {
		next, session := f.mustRefresh(token)
		if session.Generation != generation {
			f.t.Fatalf("got generation %d, want %d", session.Generation, generation)
		}
		token = next
	}
	f.wantNoEvents()
}

// When a commit's response is lost, the store retries and gets the same token.
func commitResponseLost(f *fixture) {
	f.configure(func(c *refresh.Config) { c.Grace = 0 })
	token, _ := f.create()
	var calls atomic.Int32
	f.hooks.intercept("commit", loseFirstResponse(&calls))
	next, session := f.mustRefresh(token)
	if session.Generation != 2 || calls.Load() < 2 {
		f.t.Fatalf("got generation %d after %d calls, want 2 after at least 2", session.Generation, calls.Load())
	}
	f.mustRefresh(next)
	f.wantNoEvents()
}

// When the response to the store's retry is also lost, the refresh fails even though Redis
// executed the commit. If the client then retries within the grace period, it gets the
// token from the first commit.
func commitResponseLostTwice(f *fixture) {
	token, session := f.create()
	f.hooks.intercept("commit", loseResponse)
	_, _, err := f.refresh(token)
	f.wantUnavailable(err)
	f.hooks.stopIntercepting()
	generation := f.readRecord(f.t, session.SID)[2:6]
	if generation != "\x00\x00\x00\x02" {
		f.t.Fatalf("record has generation %q, want 2; Redis did not execute the commit", generation)
	}

	next, retried := f.mustRefresh(token)
	if retried.Generation != 2 {
		f.t.Fatalf("got generation %d, want 2", retried.Generation)
	}
	f.wantEvents(refresh.EventGrace)
	f.mustRefresh(next)
}

// An in-flight commit succeeds even if the caller cancels.
func commitCompletesAfterCancel(f *fixture) {
	token, _ := f.create()
	a := f.mustCheck(token)
	ctx, cancel := context.WithCancel(f.ctx())
	f.hooks.intercept("commit", func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		cancel()
		return next(ctx, cmd)
	})
	if _, _, err := f.store.Commit(ctx, a); err != nil {
		f.t.Fatalf("committing: %v", err)
	}
}

// Nothing is written if the caller cancels before the commit.
func commitDoesNotStartAfterCancel(f *fixture) {
	token, session := f.create()
	a := f.mustCheck(token)
	before := f.readRecord(f.t, session.SID)
	ctx, cancel := context.WithCancel(f.ctx())
	cancel()
	_, _, err := f.store.Commit(ctx, a)
	f.wantUnavailable(err)
	if f.readRecord(f.t, session.SID) != before {
		f.t.Fatalf("the commit changed the record")
	}
}

// Late duplicates of earlier commits must not change the record or be treated as reuse.
func delayedDuplicateCommits(f *fixture) {
	token, session := f.create()
	var copies [][]any // command arguments
	f.hooks.intercept("commit", func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		copies = append(copies, cmd.Args())
		return next(ctx, cmd)
	})
	for range 4 {
		token, _ = f.mustRefresh(token)
	}
	f.hooks.stopIntercepting()

	before := f.readRecord(f.t, session.SID)
	for _, args := range copies {
		if err := f.harness.Redis.Do(f.ctx(), args...).Err(); err != nil && !redis.HasErrorPrefix(err, "NOSCRIPT") {
			f.t.Fatalf("replaying a commit: %v", err)
		}
	}
	if after := f.readRecord(f.t, session.SID); after != before {
		f.t.Fatalf("duplicates of old commits changed the record:\n%.45q\n%.45q", before, after)
	}
	f.wantActive(session.SID)
	f.mustRefresh(token)
	f.wantNoEvents()
}

// Redis must ignore a commit that arrives after the store's timeout, since the caller has
// already seen an error. The test simulates the delay by freezing the store's clock. The store
// then computes the commit's deadline as if no time had passed since the check, while the Redis
// clock moves past that deadline.
func lateCommitIsIgnored(f *fixture) {
	frozen := time.Now()
	f.configure(func(c *refresh.Config) {
		c.Timeout = f.harness.TimeUnit * 3 / 4
		c.Now = func() time.Time { return frozen }
	})
	token, session := f.create()
	a := f.mustCheck(token)
	before := f.readRecord(f.t, session.SID)
	f.harness.Advance(f.harness.TimeUnit) // longer than the timeout
	_, _, err := f.store.Commit(f.ctx(), a)
	f.wantUnavailable(err)
	if f.readRecord(f.t, session.SID) != before {
		f.t.Fatalf("a late commit changed the record")
	}
}

// cancelDuringScript returns a context that is canceled after Redis has run n more scripts,
// but before the store receives the response to the last of them.
func (f *fixture) cancelDuringScript(n int) context.Context {
	callerCtx, cancel := context.WithCancel(f.ctx())
	f.t.Cleanup(cancel)
	f.hooks.intercept("", func(ctx context.Context, cmd redis.Cmder, next redis.ProcessHook) error {
		err := next(ctx, cmd)
		if redis.HasErrorPrefix(err, "NOSCRIPT") { // the client will resend this script
			return err
		}
		n--
		if n == 0 {
			cancel()
			// Yield the processor. If the store incorrectly stops waiting when the context
			// is canceled, this gives it time to return early and fail the test.
			for range 1000 {
				runtime.Gosched()
			}
		}
		return err
	})
	return callerCtx
}

// wantCanceled checks that the context was canceled, and stops intercepting.
func (f *fixture) wantCanceled(callerCtx context.Context) {
	f.t.Helper()
	if callerCtx.Err() == nil {
		f.t.Fatalf("the context was not canceled")
	}
	f.hooks.stopIntercepting()
}

// An attacker who replays a token and disconnects during the check cannot prevent the
// session from being revoked or the reuse from being reported. This holds whether or not
// LostAfter is set.
func revocationCompletesAfterCancel(f *fixture) {
	for _, late := range []bool{false, true} {
		if late {
			f.useLatePolicy()
		}
		tokens, session := f.createGenerations(4)
		if late {
			f.waitPastLostAfter() // otherwise the replay would be mistaken for a slow request
		}
		ctx := f.cancelDuringScript(1)
		_, err := f.store.Check(ctx, tokens[0], client, "")
		f.wantCanceled(ctx)
		f.wantCause(err, refresh.CauseReuse)
		f.wantEvents(refresh.EventReuse)
		f.wantInactive(session.SID)
	}
}

// If the caller cancels while the record is being stored, Create still reports success,
// because the session has been created.
func createCompletesAfterCancel(f *fixture) {
	family := refresh.NewFamily()
	const scriptsPerCreate = 3 // Create first runs two scripts to update the indexes
	ctx := f.cancelDuringScript(scriptsPerCreate)
	_, _, err := f.store.Create(ctx, family, newSession())
	f.wantCanceled(ctx)
	if err != nil {
		f.t.Fatalf("creating: %v", err)
	}
}

// If the caller cancels before the store can tell whether a token is valid, both a refresh
// and Store.Denied return ErrUnavailable instead of accepting or rejecting the token.
func cancelReturnsErrUnavailable(f *fixture) {
	token, session := f.create()
	ctx := f.cancelDuringScript(1) // cancel before the revoked-before times are read
	_, _, err := f.refreshAs(ctx, token, client)
	f.wantCanceled(ctx)
	f.wantUnavailable(err)

	withSession := accessToken(session)
	withoutSession := refresh.AccessToken{Subject: subject, ClientID: client, IssuedAt: session.CreatedAt}
	for _, t := range []refresh.AccessToken{withSession, withoutSession} {
		_, err := f.store.Denied(ctx, t)
		f.wantUnavailable(err)
	}
}

// Reuse is reported even if the revocation never reaches Redis. If the token is replayed
// after Redis recovers, the session is revoked.
func revocationFails(f *fixture) {
	tokens, session := f.createGenerations(4)
	f.hooks.intercept("end", func(_ context.Context, cmd redis.Cmder, _ redis.ProcessHook) error {
		cmd.SetErr(io.EOF)
		return io.EOF
	})
	_, err := f.store.Check(f.ctx(), tokens[0], client, "")
	f.wantUnavailable(err)
	f.wantEvents(refresh.EventReuse)
	f.hooks.stopIntercepting()
	f.wantRejected(tokens[0], refresh.CauseReuse)
	f.wantInactive(session.SID)
}

// If the response to the revocation is lost, the store's retry finds that the session is
// already revoked. The store must still report the reuse, because no other request has done
// so.
func revocationResponseLost(f *fixture) {
	tokens, session := f.createGenerations(4)
	var calls atomic.Int32
	f.hooks.intercept("end", loseFirstResponse(&calls))
	f.wantRejected(tokens[0], refresh.CauseReuse)
	f.wantEvents(refresh.EventReuse)
	f.wantInactive(session.SID)
}

// Create tolerates duplicated commands.
func createSentTwice(f *fixture) {
	f.hooks.intercept("", sendTwice)
	token, _ := f.create()
	f.mustRefresh(token)
}

// Redis errors must surface as ErrUnavailable rather than as rejections, so that the client
// keeps its token. A commit is not retried after such an error.
func redisErrors(f *fixture) {
	token, session := f.create()
	a := f.mustCheck(token)
	for _, text := range []string{
		"OOM command not allowed when used memory > 'maxmemory'.",
		"READONLY You can't write against a read only replica.",
		"NOREPLICAS Not enough good replicas to write.",
		"LOADING Redis is loading the dataset in memory",
		"NOPERM no permission",
		"ERR unknown",
	} {
		var calls atomic.Int32
		f.hooks.intercept("", func(_ context.Context, cmd redis.Cmder, _ redis.ProcessHook) error {
			calls.Add(1)
			cmd.SetErr(redisError(text))
			return redisError(text)
		})
		_, _, err := f.refresh(token)
		f.wantUnavailable(err)

		calls.Store(0)
		_, _, err = f.store.Commit(f.ctx(), a)
		f.wantUnavailable(err)
		if calls.Load() != 1 {
			f.t.Fatalf("%s: the commit was sent %d times, want once", text, calls.Load())
		}

		_, err = f.store.RevokeToken(f.ctx(), token, client, false)
		f.wantUnavailable(err)
		_, err = f.store.Revoke(f.ctx(), session.SID, refresh.Owner{})
		f.wantUnavailable(err)
		_, _, err = f.store.Create(f.ctx(), refresh.Family{3}, newSession())
		f.wantUnavailable(err)
	}
	f.hooks.stopIntercepting()
	f.mustRefresh(token)
	f.wantNoEvents()
}

// redisError is an error reply from Redis. go-redis distinguishes such replies from
// connection errors by their RedisError method.
type redisError string

func (e redisError) Error() string { return string(e) }

// RedisError implements redis.Error.
func (redisError) RedisError() {}

// The store resends scripts that are no longer in Redis's cache.
func scriptFlush(f *fixture) {
	token, _ := f.create()
	for range 3 {
		if err := f.harness.Redis.ScriptFlush(f.ctx()).Err(); err != nil {
			f.t.Fatalf("flushing the scripts: %v", err)
		}
		token, _ = f.mustRefresh(token)
	}
}

// Just after a process resumes from a pause, its pending requests may be stale, because
// their clients may have refreshed again in the meantime. Such requests must not revoke a
// session or replace a token, but normal refreshes must keep working.
func processPause(f *fixture) {
	resumed := false
	f.configure(func(c *refresh.Config) {
		c.PolicyFor = func(string) refresh.SessionPolicy {
			return refresh.SessionPolicy{Idle: 24 * time.Hour, Grace: 12 * time.Hour, LostAfter: -time.Second}
		}
		c.RecentlyResumed = func() bool { return resumed }
	})

	tokens, session := f.createGenerations(5)
	// Pretend that the response carrying the newest token was lost.
	reused, previous, newest := tokens[0], tokens[3], tokens[4]
	before := f.readRecord(f.t, session.SID)
	resumed = true
	for _, token := range []string{reused, previous} {
		_, _, err := f.refresh(token)
		f.wantUnavailable(err)
	}

	_, _, err := f.store.RevokeAll(f.ctx(), refresh.Owner{Subject: subject})
	f.wantUnavailable(err)
	if f.readRecord(f.t, session.SID) != before {
		f.t.Fatalf("a stale request changed the session")
	}
	f.wantNoEvents()

	f.mustRefresh(newest)
	resumed = false
	f.wantRejected(reused, refresh.CauseReuse)
}

// When the process pauses between check and commit, a commit that detects reuse must not
// revoke the session. A commit that has already replaced a token must return the replacement,
// which is now the only valid token.
func processPauseBeforeCommit(f *fixture) {
	resumed := false
	policy := refresh.SessionPolicy{Idle: 24 * time.Hour}
	f.configure(func(c *refresh.Config) {
		c.PolicyFor = func(string) refresh.SessionPolicy { return policy }
		c.RecentlyResumed = func() bool { return resumed }
	})
	check := func(token string) *refresh.Attempt {
		resumed = false
		attempt, err := f.store.Check(f.ctx(), token, client, "")
		if err != nil {
			f.t.Fatalf("checking: %v", err)
		}
		return attempt
	}
	tokens, _ := f.createGenerations(1)
	slow := check(tokens[0])
	second, _ := f.mustRefresh(tokens[0])
	resumed = true
	_, _, err := f.store.Commit(f.ctx(), slow)
	f.wantUnavailable(err)
	f.mustRefresh(second) // pretend that this response is lost

	policy = refresh.SessionPolicy{Idle: 24 * time.Hour, Grace: 12 * time.Hour, LostAfter: -time.Second}
	slow = check(second)
	resumed = true
	replacement, _, err := f.store.Commit(f.ctx(), slow)
	if err != nil {
		f.t.Fatalf("committing a replacement: %v", err)
	}
	f.mustRefresh(replacement)
}
