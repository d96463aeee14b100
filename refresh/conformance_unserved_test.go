package refresh_test

import (
	"context"
	"time"

	"signet/refresh"
	"signet/testutil"
)

// unservedTests cover a retry that receives a 503.
var unservedTests = map[string]func(*fixture){
	"UnservedRetryKeepsItsPlace":      unservedRetryKeepsItsPlace,
	"UnservedRetryAtAnotherReplica":   unservedRetryAtAnotherReplica,
	"UnservedLateTokenIsStillReuse":   unservedLateTokenIsStillReuse,
	"UnservedRetryOfAnotherClient":    unservedRetryOfAnotherClient,
	"UnservedOlderTokenIsStillReuse":  unservedOlderTokenIsStillReuse,
	"UnservedRetryRestartsGraceAfter": unservedRetryRestartsGrace,
}

// startReplica replaces the store by one with a short grace period, and no memory of requests.
func (f *fixture) startReplica() {
	f.configure(func(c *refresh.Config) { c.Grace = f.harness.TimeUnit })
}

func (f *fixture) respond503(token, clientID string) {
	f.store.Unserved(f.ctx(), token, clientID, f.serverNow())
}

func unservedRetryKeepsItsPlace(f *fixture) {
	f.startReplica()
	tokens, _ := f.createGenerations(2)
	f.respond503(tokens[0], client)
	f.harness.Advance(2 * f.harness.TimeUnit)
	f.respond503(tokens[0], client) // the first arrival counts

	if got, _ := f.mustRefresh(tokens[0]); got != tokens[1] {
		f.t.Error("the retry got a different token")
	}
	f.wantEvents(refresh.EventGrace)
}

func unservedRetryAtAnotherReplica(f *fixture) {
	f.startReplica()
	tokens, session := f.createGenerations(2)
	before := f.readRecord(f.t, session.SID)
	f.respond503(tokens[0], client)
	f.harness.Advance(2 * f.harness.TimeUnit)

	ctx, stop := context.WithCancel(f.ctx())
	defer stop()
	go func(first *refresh.Store) { _ = first.Run(ctx) }(f.store)
	testutil.PollUntil(f.t, 10*time.Second, "Redis knows of the retry", func() bool { return f.readRecord(f.t, session.SID) != before })

	f.startReplica()
	f.mustRefresh(tokens[0])
}

func unservedLateTokenIsStillReuse(f *fixture) {
	f.startReplica()
	tokens, _ := f.createGenerations(2)
	f.harness.Advance(2 * f.harness.TimeUnit)
	f.respond503(tokens[0], client)

	f.wantRejected(tokens[0], refresh.CauseReuse)
}

// The client of a request that received a 503 may not have authenticated, and another client
// may have a longer grace period.
func unservedRetryOfAnotherClient(f *fixture) {
	f.startReplica()
	tokens, session := f.createGenerations(2)
	before := f.readRecord(f.t, session.SID)
	f.respond503(tokens[0], "other")

	_, _, err := f.refreshAs(f.ctx(), tokens[0], "other")

	f.wantCause(err, refresh.CauseClient)
	if f.readRecord(f.t, session.SID) != before {
		f.t.Error("another client's request changed the record")
	}
}

func unservedOlderTokenIsStillReuse(f *fixture) {
	f.startReplica()
	tokens, _ := f.createGenerations(3)
	f.respond503(tokens[1], client)
	f.mustCheck(tokens[1]) // marks the session

	f.wantRejected(tokens[0], refresh.CauseReuse)
}

func unservedRetryRestartsGrace(f *fixture) {
	f.startReplica()
	tokens, _ := f.createGenerations(2)
	f.respond503(tokens[0], client)
	f.harness.Advance(2 * f.harness.TimeUnit)
	f.mustRefresh(tokens[0])
	f.mustRefresh(tokens[0]) // the first response may be lost too

	f.harness.Advance(2 * f.harness.TimeUnit)
	f.wantRejected(tokens[0], refresh.CauseReuse)
}
