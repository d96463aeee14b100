package refresh_test

import (
	"errors"
	"strings"
	"time"

	"signet/refresh"
)

// lateTests cover clients that may retry a refresh hours later. A retry within
// SessionPolicy.LostAfter gets the same token as the original refresh. After that, the
// original response is presumed lost, and a retry gets a replacement token.
var lateTests = map[string]func(*fixture){
	"LateRetryReplacesToken":        lateRetryReplacesToken,
	"LateRetriesShareOneSuccessor":  lateRetriesShareOneSuccessor,
	"LateReplayLeadsToRevocation":   lateReplayByAttacker,
	"LateResendsDoNotHideReuse":     lateResendsDoNotHideReuse,
	"LateResendsCountAsRefreshes":   lateResendsCountAsRefreshes,
	"LateRetryRestartsGrace":        lateRetryRestartsGrace,
	"LateSlowRequestIsSuperseded":   lateSlowRequest,
	"LateGraceExpires":              lateGraceExpires,
	"LateRetriesDisabledMidSession": lateRetriesDisabled,
	"LateRetriesAreLimited":         lateRetriesAreLimited,
	"LateRetryWithRandomParent":     lateRetryWithRandomParent,
	"LatePolicyIsPerClient":         latePolicyIsPerClient,
	"LateCommitAfterNewerRefreshes": lateCommitAfterNewerRefreshes,
}

// useLatePolicy gives every client a 12-hour grace period, with LostAfter set to
// harness.TimeUnit.
func (f *fixture) useLatePolicy() {
	f.usePolicy(refresh.SessionPolicy{Idle: 24 * time.Hour, Grace: 12 * time.Hour, LostAfter: f.harness.TimeUnit})
}

// usePolicy applies one policy to every client.
func (f *fixture) usePolicy(policy refresh.SessionPolicy) {
	f.configure(func(c *refresh.Config) {
		c.PolicyFor = func(string) refresh.SessionPolicy { return policy }
	})
}

// waitPastLostAfter advances the clock until LostAfter has passed. It advances a fake clock
// by several hours, but with a real clock it waits only as long as necessary.
func (f *fixture) waitPastLostAfter() {
	if f.harness.HasFakeClock {
		f.harness.Advance(3 * time.Hour)
		return
	}
	f.harness.Advance(f.harness.TimeUnit)
}

// wantSuperseded checks that refreshing token fails with ErrSuperseded, which is a
// temporary failure rather than a rejection.
func (f *fixture) wantSuperseded(token string) {
	f.t.Helper()
	_, _, err := f.refresh(token)
	if !errors.Is(err, refresh.ErrSuperseded) {
		f.t.Fatalf("got error %v, want ErrSuperseded", err)
	}
	f.wantUnavailable(err)
}

// Each late retry gets a different token, and the last one works.
func lateRetryReplacesToken(f *fixture) {
	f.useLatePolicy()
	token, session := f.create()
	lostTokens := map[string]bool{} // tokens from lost responses
	next, _ := f.mustRefresh(token)
	for range 3 {
		lostTokens[next] = true
		f.waitPastLostAfter()
		next, _ = f.mustRefresh(token)
		if lostTokens[next] {
			f.t.Fatalf("retry got the same token as a lost response")
		}
		f.wantEvents(refresh.EventReplaced)
	}
	f.mustRefresh(next)
	f.wantNoEvents()
	f.wantActive(session.SID)
}

// Browser tabs that refresh at the same time get the same token. This holds even after a
// response is presumed lost, when one tab presents the old token and another presents the
// token from that response.
func lateRetriesShareOneSuccessor(f *fixture) {
	f.useLatePolicy()
	token, _ := f.create()

	// Two tabs refresh at the same time.
	lostToken, _ := f.mustRefresh(token)
	if retryToken, _ := f.mustRefresh(token); retryToken != lostToken {
		f.t.Fatalf("retry got a different token")
	}
	f.wantEvents(refresh.EventGrace)

	// They refresh again once the response is presumed lost.
	f.waitPastLostAfter()
	next, _ := f.mustRefresh(token)
	f.wantEvents(refresh.EventReplaced)
	for _, presented := range []string{token, lostToken} {
		if retryToken, _ := f.mustRefresh(presented); retryToken != next {
			f.t.Fatalf("retry after a lost response got a different token")
		}
		f.wantEvents(refresh.EventGrace)
	}
	f.mustRefresh(next)
}

// When an attacker replays a used token, the replay looks like a late retry and succeeds.
// However, it also replaces the owner's token, so the owner's next refresh is treated as
// reuse and revokes the session for both parties.
func lateReplayByAttacker(f *fixture) {
	f.useLatePolicy()
	stolen, session := f.create()
	ownerToken, _ := f.mustRefresh(stolen)
	f.waitPastLostAfter()
	attackerToken, _ := f.mustRefresh(stolen)
	f.wantEvents(refresh.EventReplaced)
	f.waitPastLostAfter()
	f.wantRejected(ownerToken, refresh.CauseReuse)
	f.wantEvents(refresh.EventReuse)
	f.wantInactive(session.SID)
	f.wantRejected(attackerToken, refresh.CauseRevoked)
}

// resendLate retries token n times, each as if LostAfter had passed, and returns the last
// replacement. Afterward, that replacement counts as recent.
func (f *fixture) resendLate(token string, n int) (next string) {
	f.t.Helper()
	f.usePolicy(refresh.SessionPolicy{Idle: time.Hour, Grace: time.Hour, LostAfter: -time.Second})
	for range n {
		next, _ = f.mustRefresh(token)
		f.wantEvents(refresh.EventReplaced)
	}
	f.usePolicy(refresh.SessionPolicy{Idle: time.Hour, Grace: time.Hour, LostAfter: time.Hour})
	return next
}

// An attacker who keeps resending a used token keeps the newest token recent. The owner's
// refresh must not pass as a concurrent request.
func lateResendsDoNotHideReuse(f *fixture) {
	stolen, session := f.create()
	ownerToken, _ := f.mustRefresh(stolen)

	attackerToken := f.resendLate(stolen, 2)

	f.wantRejected(ownerToken, refresh.CauseReuse)
	f.wantEvents(refresh.EventReuse)
	f.wantInactive(session.SID)
	f.wantRejected(attackerToken, refresh.CauseRevoked)
}

// An attacker refreshes twice and then keeps resending. The owner's refresh passes as a slow
// request only until it is seven generations behind.
func lateResendsCountAsRefreshes(f *fixture) {
	tokens, session := f.createGenerations(3)
	ownerToken, resent := tokens[0], tokens[1]

	f.resendLate(resent, 4)
	f.wantSuperseded(ownerToken)
	f.wantEvents(refresh.EventSuperseded)

	f.resendLate(resent, 1)
	f.wantRejected(ownerToken, refresh.CauseReuse)
	f.wantInactive(session.SID)
}

// A phone loses three responses in a row. With a fake clock, that takes nine hours, which is
// longer than the grace period.
func lateRetryRestartsGrace(f *fixture) {
	f.usePolicy(refresh.SessionPolicy{Idle: 24 * time.Hour, Grace: 4 * time.Hour, LostAfter: f.harness.TimeUnit})
	token, session := f.create()
	next, _ := f.mustRefresh(token)

	for range 3 {
		f.waitPastLostAfter()
		next, _ = f.mustRefresh(token)
	}

	f.mustRefresh(next)
	f.wantActive(session.SID)
}

// Shortly after a refresh, the five tokens that precede the last used token fail with
// ErrSuperseded, because they may come from delayed requests. Any older token is treated as
// reuse. Once LostAfter has passed, those five tokens are also treated as reuse.
func lateSlowRequest(f *fixture) {
	f.useLatePolicy()
	const (
		newest   = 8
		lastUsed = newest - 1
	)
	tokens, session := f.createGenerations(newest)
	tokenOf := func(generation int) string { return tokens[generation-1] }

	// The five tokens before the last used one are superseded.
	for generation := lastUsed - 1; generation >= lastUsed-5; generation-- {
		f.wantSuperseded(tokenOf(generation))
		f.wantEvents(refresh.EventSuperseded)
		_, err := f.store.Inspect(f.ctx(), tokenOf(generation), client)
		f.wantCause(err, refresh.CauseReuse)
	}

	// An older token is treated as reuse. After this refresh, generation 1 is seven
	// generations behind the last used token.
	f.mustRefresh(tokenOf(newest))
	f.wantRejected(tokenOf(1), refresh.CauseReuse)
	f.wantInactive(session.SID)

	// Once LostAfter has passed, even the token just before the last used one is treated as
	// reuse.
	tokens, session = f.createGenerations(3)
	f.harness.Advance(f.harness.TimeUnit)
	f.wantRejected(tokenOf(1), refresh.CauseReuse)
	f.wantInactive(session.SID)
	f.wantEvents(refresh.EventReuse, refresh.EventReuse)
}

// A retry after the long grace period has expired is treated as reuse.
func lateGraceExpires(f *fixture) {
	f.usePolicy(refresh.SessionPolicy{Idle: 24 * time.Hour, Grace: 2 * f.harness.TimeUnit, LostAfter: f.harness.TimeUnit})
	token, session := f.create()
	f.mustRefresh(token)
	f.harness.Advance(2 * f.harness.TimeUnit)
	f.wantRejected(token, refresh.CauseReuse)
	f.wantInactive(session.SID)
}

// Both the original response and the response to a late retry are lost. The operator then
// removes the client's long grace period, as the manual requires before downgrading Signet.
// A retry within the normal grace period must still get the same token.
func lateRetriesDisabled(f *fixture) {
	f.useLatePolicy()
	token, session := f.create()
	f.mustRefresh(token)
	f.waitPastLostAfter()
	next, _ := f.mustRefresh(token)
	f.usePolicy(refresh.SessionPolicy{Idle: 24 * time.Hour, Grace: f.harness.TimeUnit})
	if retryToken, _ := f.mustRefresh(token); retryToken != next {
		f.t.Fatalf("retry got a different token")
	}
	f.harness.Advance(f.harness.TimeUnit)
	f.wantRejected(token, refresh.CauseReuse)
	f.wantInactive(session.SID)
}

// A client that never stores its new tokens can refresh with the same token 255 times. The
// next attempt is treated as reuse.
//
// The limit exists because releases before 0.4.0 stored random bytes in place of the
// record's parent generation (the generation that was exchanged for the newest token).
// protocol.lua treats a parent generation that is more than 255 behind the newest
// generation as random bytes.
func lateRetriesAreLimited(f *fixture) {
	const maxRetries = 255
	f.usePolicy(refresh.SessionPolicy{Idle: time.Hour, Grace: time.Hour, LostAfter: -time.Second})
	token, session := f.create()
	for range maxRetries {
		f.mustRefresh(token)
	}
	f.wantRejected(token, refresh.CauseReuse)
	f.wantInactive(session.SID)
}

// Releases before 0.4.0 stored random bytes in place of the record's parent generation.
// Retries, both before and after LostAfter, must still work with such a record.
func lateRetryWithRandomParent(f *fixture) {
	f.useLatePolicy()
	// Offset and length of the attempt ID, which ends with the parent generation.
	const attemptOffset, attemptLen = 8, 16
	for _, random := range []string{
		"\xff\xff\xff\xff", "\x9e\x01\x7a\x00", // far from the newest generation, 4
		"\x00\x00\x00\x04", // the newest generation itself
	} {
		tokens, session := f.createGenerations(4)
		record := f.readRecord(f.t, session.SID)
		oldID := strings.Repeat("r", attemptLen-len(random)) + random
		f.writeRecord(f.t, session.SID, record[:attemptOffset]+oldID+record[attemptOffset+attemptLen:])
		if retryToken, _ := f.mustRefresh(tokens[2]); retryToken != tokens[3] {
			f.t.Fatalf("retry got a different token")
		}
		f.harness.Advance(f.harness.TimeUnit)
		next, _ := f.mustRefresh(tokens[2])
		f.mustRefresh(next)
	}
}

// Once the default grace period has passed, only the client with a longer grace period can retry.
func latePolicyIsPerClient(f *fixture) {
	phonePolicy := refresh.SessionPolicy{Idle: 48 * time.Hour, Grace: 48 * time.Hour, LostAfter: f.harness.TimeUnit}
	f.configure(func(c *refresh.Config) {
		c.Grace = f.harness.TimeUnit
		otherPolicy := refresh.SessionPolicy{Idle: c.Idle, Grace: c.Grace}
		c.PolicyFor = func(clientID string) refresh.SessionPolicy {
			if clientID == "phone" {
				return phonePolicy
			}
			return otherPolicy
		}
	})

	phoneSession := newSession()
	phoneSession.ClientID = "phone"
	phoneToken, session := f.createAs(f.t, phoneSession)
	if idle := session.IdleExpiresAt.Sub(session.CreatedAt); idle != phonePolicy.Idle {
		f.t.Errorf("got idle timeout %v for the phone, want %v", idle, phonePolicy.Idle)
	}
	_, refreshed, err := f.refreshAs(f.ctx(), phoneToken, "phone")
	if err != nil {
		f.t.Fatalf("refreshing the phone's token: %v", err)
	}
	if idle := refreshed.IdleExpiresAt.Sub(refreshed.LastUsedAt); idle != phonePolicy.Idle {
		f.t.Fatalf("got idle timeout %v for the phone after a refresh, want %v", idle, phonePolicy.Idle)
	}

	otherToken, _ := f.create()
	f.mustRefresh(otherToken)
	f.harness.Advance(f.harness.TimeUnit)

	if _, err := f.store.Inspect(f.ctx(), phoneToken, "phone"); err != nil {
		f.t.Errorf("inspecting the phone's token: %v", err)
	}
	if _, _, err := f.refreshAs(f.ctx(), phoneToken, "phone"); err != nil {
		f.t.Errorf("retrying the phone's refresh: %v", err)
	}
	_, err = f.store.Inspect(f.ctx(), otherToken, client)
	f.wantCause(err, refresh.CauseReuse)
	f.wantRejected(otherToken, refresh.CauseReuse)
}

// If two other refreshes complete between Check and Commit, Commit returns ErrSuperseded
// and the newest token remains valid.
func lateCommitAfterNewerRefreshes(f *fixture) {
	f.useLatePolicy()
	token, session := f.create()
	attempt := f.mustCheck(token)
	next, _ := f.mustRefresh(token)
	newest, _ := f.mustRefresh(next)
	if _, _, err := f.store.Commit(f.ctx(), attempt); !errors.Is(err, refresh.ErrSuperseded) {
		f.t.Fatalf("got error %v, want ErrSuperseded", err)
	}
	f.wantEvents(refresh.EventSuperseded)
	f.wantActive(session.SID)
	f.mustRefresh(newest)
}
