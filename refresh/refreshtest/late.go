package refreshtest

import (
	"errors"
	"strings"
	"time"

	"signet/refresh"
)

// lateTests test clients that may repeat a refresh hours later. The answer to a refresh counts as
// lost after Terms.LostAfter. Until then a repeat gets the same new token as the refresh, and later
// it gets another one, which replaces the token in the lost answer.
//
// The tokens of a session are numbered from 1. The number of a token is its generation.
var lateTests = map[string]func(*fixture){
	"LateAnswerIsReplaced":          lateAnswerIsReplaced,
	"LateRepeatsShareOneSuccessor":  lateRepeatsShareOneSuccessor,
	"LateTwoHoldersEndTheSession":   lateTwoHolders,
	"LateSlowRequestIsOvertaken":    lateSlowRequest,
	"LateGraceEnds":                 lateGraceEnds,
	"LateGraceIsRemoved":            lateGraceIsRemoved,
	"LateRepeatsHaveAnEnd":          lateRepeatsHaveAnEnd,
	"LateAfterAnOldReplica":         lateAfterAnOldReplica,
	"LateTermsAreTheClientsOwn":     lateTermsAreTheClientsOwn,
	"LateCommitAfterNewerRefreshes": lateCommitAfterNewerRefreshes,
}

// useLateTerms gives every client a grace of hours. The answer to a refresh counts as lost after
// Harness.Grace.
func (f *fixture) useLateTerms() {
	f.useTerms(refresh.SessionPolicy{Idle: 24 * time.Hour, Grace: 12 * time.Hour, LostAfter: f.harness.Grace})
}

// useTerms gives every client the same terms.
func (f *fixture) useTerms(terms refresh.SessionPolicy) {
	f.configure(func(c *refresh.Config) {
		c.PolicyFor = func(string) refresh.SessionPolicy { return terms }
	})
}

// waitUntilLost waits until the answer to the last refresh counts as lost: for hours if the clock
// can be set, and otherwise only as long as necessary.
func (f *fixture) waitUntilLost() {
	if f.harness.HasFakeClock {
		f.harness.Advance(3 * time.Hour)
		return
	}
	f.harness.Advance(f.harness.Grace)
}

// wantOvertaken fails the test unless a refresh with the token returns ErrSuperseded, which is an
// ErrUnavailable and no refusal.
func (f *fixture) wantOvertaken(token string) {
	f.t.Helper()
	_, _, err := f.refresh(token)
	if !errors.Is(err, refresh.ErrSuperseded) {
		f.t.Fatalf("error %v, want ErrOvertaken", err)
	}
	f.wantUnavailable(err)
}

// lateAnswerIsReplaced: a client refreshes, and the answer is lost. It repeats the refresh three
// times, each time hours later. Each repeat gets another new token, and the last one can be used.
func lateAnswerIsReplaced(f *fixture) {
	f.useLateTerms()
	token, session := f.create()
	lost := map[string]bool{} // tokens in lost answers
	next, _ := f.mustRefresh(token)
	for range 3 {
		lost[next] = true
		f.waitUntilLost()
		next, _ = f.mustRefresh(token)
		if lost[next] {
			f.t.Fatalf("the repeat got the token of a lost answer again")
		}
		f.wantEvents(refresh.EventReplaced)
	}
	f.mustRefresh(next)
	f.wantNoEvents()
	f.wantActive(session.SID)
}

// lateRepeatsShareOneSuccessor: an app is open in several browser tabs, which refresh at the same
// time. They get the same new token. This also holds after a lost answer, when one tab presents the
// old token and another one the token from that answer.
func lateRepeatsShareOneSuccessor(f *fixture) {
	f.useLateTerms()
	token, _ := f.create()

	// Two tabs refresh at the same time.
	lost, _ := f.mustRefresh(token)
	if again, _ := f.mustRefresh(token); again != lost {
		f.t.Fatalf("a repeat got another token")
	}
	f.wantEvents(refresh.EventGrace)

	// The answer counts as lost, and several tabs refresh at the same time.
	f.waitUntilLost()
	next, _ := f.mustRefresh(token)
	f.wantEvents(refresh.EventReplaced)
	for _, presented := range []string{token, lost} {
		if again, _ := f.mustRefresh(presented); again != next {
			f.t.Fatalf("a repeat after a lost answer got another token")
		}
		f.wantEvents(refresh.EventGrace)
	}
	f.mustRefresh(next)
}

// lateTwoHolders: a thief has a copy of a token that its owner has already used. The thief refreshes
// with it, which looks like a repeat after a lost answer, and so succeeds. But it replaces the
// owner's token: when the owner refreshes the next time, this is a reuse, which ends the session for
// both.
func lateTwoHolders(f *fixture) {
	f.useLateTerms()
	stolen, session := f.create()
	owners, _ := f.mustRefresh(stolen)
	f.waitUntilLost()
	thiefs, _ := f.mustRefresh(stolen)
	f.wantEvents(refresh.EventReplaced)
	f.waitUntilLost()
	f.wantRefused(owners, refresh.CauseReuse)
	f.wantEvents(refresh.EventReuse)
	f.wantEnded(session.SID)
	f.wantRefused(thiefs, refresh.CauseRevoked)
}

// lateSlowRequest: a client has just refreshed several times, and then a request with an older token
// arrives. If the token is one of the five before the last used one, the request may have been stuck
// in the network. So it gets ErrSuperseded, and does not count as a reuse. It is a reuse if the token
// is older than that, or if LostAfter has passed since the last refresh.
func lateSlowRequest(f *fixture) {
	f.useLateTerms()
	const (
		newest   = 8
		lastUsed = newest - 1
	)
	tokens, session := f.generations(newest)
	tokenOf := func(generation int) string { return tokens[generation-1] }

	// The five tokens before the last used one are overtaken.
	for generation := lastUsed - 1; generation >= lastUsed-5; generation-- {
		f.wantOvertaken(tokenOf(generation))
		f.wantEvents(refresh.EventSuperseded)
		_, err := f.store.Inspect(f.ctx(), tokenOf(generation), client)
		f.wantCause(err, refresh.CauseReuse)
	}

	// An older token is a reuse: after this refresh generation 1 is seven before the last used one.
	f.mustRefresh(tokenOf(newest))
	f.wantRefused(tokenOf(1), refresh.CauseReuse)
	f.wantEnded(session.SID)

	// When LostAfter has passed, the token before the last used one is a reuse, too.
	tokens, session = f.generations(3)
	f.harness.Advance(f.harness.Grace)
	f.wantRefused(tokenOf(1), refresh.CauseReuse)
	f.wantEnded(session.SID)
	f.wantEvents(refresh.EventReuse, refresh.EventReuse)
}

// lateGraceEnds: a repeat after the long grace is a reuse.
func lateGraceEnds(f *fixture) {
	f.useTerms(refresh.SessionPolicy{Idle: 24 * time.Hour, Grace: 2 * f.harness.Grace, LostAfter: f.harness.Grace})
	token, session := f.create()
	f.mustRefresh(token)
	f.harness.Advance(2 * f.harness.Grace)
	f.wantRefused(token, refresh.CauseReuse)
	f.wantEnded(session.SID)
}

// lateGraceIsRemoved: the answer to a late repeat is lost, too. Then the operator removes the long grace, as the
// manual asks before a way back to an older release. Within the grace that all clients have, another repeat gets
// the same new token.
func lateGraceIsRemoved(f *fixture) {
	f.useLateTerms()
	token, session := f.create()
	f.mustRefresh(token)
	f.waitUntilLost()
	next, _ := f.mustRefresh(token)
	f.useTerms(refresh.SessionPolicy{Idle: 24 * time.Hour, Grace: f.harness.Grace})
	if again, _ := f.mustRefresh(token); again != next {
		f.t.Fatalf("the repeat got another token")
	}
	f.harness.Advance(f.harness.Grace)
	f.wantRefused(token, refresh.CauseReuse)
	f.wantEnded(session.SID)
}

// lateRepeatsHaveAnEnd: an app never stores its new tokens, and always refreshes with the same old
// one. Each refresh makes a new generation. 255 such refreshes succeed, and the next one ends the
// session as a reuse.
//
// The limit exists because the record contains the generation that was last used. Replicas before
// 0.4.0 write random bytes there, and the script recognizes those by a distance of more than 255 to
// the newest generation.
func lateRepeatsHaveAnEnd(f *fixture) {
	const maxRepeats = 255
	f.useTerms(refresh.SessionPolicy{Idle: time.Hour, Grace: time.Hour, LostAfter: -time.Second})
	token, session := f.create()
	for range maxRepeats {
		f.mustRefresh(token)
	}
	f.wantRefused(token, refresh.CauseReuse)
	f.wantEnded(session.SID)
}

// lateAfterAnOldReplica: a replica before 0.4.0 has refreshed the session. Where newer replicas write
// the generation that was presented, it has written random bytes. Repeats must work all the same: a
// repeat soon after the refresh gets the same new token, and a late one gets another.
func lateAfterAnOldReplica(f *fixture) {
	f.useLateTerms()
	// The place of the attempt's id in a record. The id ends with the generation that was presented.
	const attempt, attemptLen = 8, 16
	for _, random := range []string{
		"\xff\xff\xff\xff", "\x9e\x01\x7a\x00", // far away from the newest generation, which is 4
		"\x00\x00\x00\x04", // the newest generation itself
	} {
		tokens, session := f.generations(4)
		record := f.readRecord(f.t, session.SID)
		oldID := strings.Repeat("r", attemptLen-len(random)) + random
		f.writeRecord(f.t, session.SID, record[:attempt]+oldID+record[attempt+attemptLen:])
		if again, _ := f.mustRefresh(tokens[2]); again != tokens[3] {
			f.t.Fatalf("a repeat got another token")
		}
		f.harness.Advance(f.harness.Grace)
		next, _ := f.mustRefresh(tokens[2])
		f.mustRefresh(next)
	}
}

// lateTermsAreTheClientsOwn: the client "phone" may repeat a refresh for two days, and all other
// clients only during a short grace. When the short grace is over, only the phone can repeat its
// refresh.
func lateTermsAreTheClientsOwn(f *fixture) {
	phoneTerms := refresh.SessionPolicy{Idle: 48 * time.Hour, Grace: 48 * time.Hour, LostAfter: f.harness.Grace}
	f.configure(func(c *refresh.Config) {
		c.Grace = f.harness.Grace
		otherTerms := refresh.SessionPolicy{Idle: c.Idle, Grace: c.Grace}
		c.PolicyFor = func(clientID string) refresh.SessionPolicy {
			if clientID == "phone" {
				return phoneTerms
			}
			return otherTerms
		}
	})

	phone := newSession()
	phone.ClientID = "phone"
	phoneToken, session := f.createAs(f.t, phone)
	if idle := session.IdleExpiresAt.Sub(session.CreatedAt); idle != phoneTerms.Idle {
		f.t.Errorf("the phone's session may be idle for %v, want %v", idle, phoneTerms.Idle)
	}
	_, refreshed, err := f.refreshAs(f.ctx(), phoneToken, "phone")
	if err != nil {
		f.t.Fatalf("refreshing the phone's token: %v", err)
	}
	if idle := refreshed.IdleExpiresAt.Sub(refreshed.LastUsedAt); idle != phoneTerms.Idle {
		f.t.Fatalf("after a refresh the phone's session may be idle for %v, want %v", idle, phoneTerms.Idle)
	}

	otherToken, _ := f.create()
	f.mustRefresh(otherToken)
	f.harness.Advance(f.harness.Grace)

	if _, err := f.store.Inspect(f.ctx(), phoneToken, "phone"); err != nil {
		f.t.Errorf("inspecting the phone's token: %v", err)
	}
	if _, _, err := f.refreshAs(f.ctx(), phoneToken, "phone"); err != nil {
		f.t.Errorf("repeating the phone's refresh: %v", err)
	}
	_, err = f.store.Inspect(f.ctx(), otherToken, client)
	f.wantCause(err, refresh.CauseReuse)
	f.wantRefused(otherToken, refresh.CauseReuse)
}

// lateCommitAfterNewerRefreshes: a refresh is checked. Before it is committed, two other refreshes
// are completed. The commit returns ErrSuperseded, and the newest token can still be used.
func lateCommitAfterNewerRefreshes(f *fixture) {
	f.useLateTerms()
	token, session := f.create()
	a := f.mustCheck(token)
	next, _ := f.mustRefresh(token)
	newest, _ := f.mustRefresh(next)
	if _, _, err := f.store.Commit(f.ctx(), a); !errors.Is(err, refresh.ErrSuperseded) {
		f.t.Fatalf("error %v, want ErrOvertaken", err)
	}
	f.wantEvents(refresh.EventSuperseded)
	f.wantActive(session.SID)
	f.mustRefresh(newest)
}
