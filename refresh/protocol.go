package refresh

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"
)

// This file calls protocol.lua, the script that judges refresh tokens.

// outcome is what the protocol script decided about a token.
type outcome string

// The outcomes after which the session is still active. After the first five a commit returns a
// new token.
const (
	outcomeCurrent   outcome = "current"   // the token is the newest one
	outcomeAgain     outcome = "again"     // Redis received the same commit twice
	outcomeGrace     outcome = "grace"     // a repeat within the grace, which gets the same new token
	outcomeReplaced  outcome = "replaced"  // a late repeat, whose new token replaces the lost one
	outcomeForward   outcome = "forward"   // the token is newer than the record: Redis lost a write
	outcomeOvertaken outcome = "overtaken" // newer refreshes of the session came just before
	outcomeLate      outcome = "late"      // the commit arrived after its caller had given up
)

// The outcomes for which the session is revoked, and those that find no active session.
const (
	outcomeReuse      outcome = "reuse"       // the token was used before
	outcomeRolledBack outcome = "rolled_back" // the token is much newer than the record
	outcomeRevoked    outcome = "revoked"
	outcomeUnreported outcome = "unreported" // revoked, but no request has reported a reuse
	outcomeExpired    outcome = "expired"
	outcomeAbsent     outcome = "absent" // there is no record
	outcomeBad        outcome = "bad"    // the record is not what Signet wrote
)

// verdict is an answer of the protocol script about a token.
type verdict struct {
	outcome outcome
	now     int64   // Redis' time, in ms
	record  *record // the session's record; nil = there is none, or it cannot be parsed
}

var errMalformedAnswer = errors.New("redis answered a script in an unknown form")

// judge runs the protocol script, which returns the verdict on the token of an attempt. The mode
// says what the script does then: "check" writes nothing, "commit" rotates the token, and "end"
// revokes the session for a reuse or a rollback. protocol.lua lists the further arguments of each
// mode.
func (s *Store) judge(ctx context.Context, a *Attempt, mode string, more ...any) (verdict, error) {
	rollbackUntil := max(0, s.cfg.AcceptRollbackUntil.UnixMilli()) // the zero time is before 1970
	args := append([]any{
		mode, a.token.generation, a.terms.Grace.Milliseconds(), a.terms.LostAfter.Milliseconds(), rollbackUntil,
	}, more...)
	answer, err := s.run(ctx, protocolScript, []string{s.keyspace.session(a.sid)}, args...).StringSlice()
	if err != nil {
		return verdict{}, err
	}
	if len(answer) != 3 {
		return verdict{}, errMalformedAnswer
	}
	now, err := strconv.ParseInt(answer[1], 10, 64)
	if err != nil {
		return verdict{}, fmt.Errorf("%w: %w", errMalformedAnswer, err)
	}
	v := verdict{outcome: outcome(answer[0]), now: now}
	if answer[2] == "" {
		return v, nil
	}
	r, ok := parseRecord(answer[2])
	if !ok || r.revoked {
		// The script returns a record only if it is that of an active session. If parseRecord does
		// not agree, the record is not trusted.
		v.outcome = outcomeBad
		return v, nil
	}
	v.record = r
	return v, nil
}

// retryIfAnswerLost makes a call, and repeats the call once if there was no answer, because without the
// new token the client would lose its session. The call must be safe to repeat. If Redis answered with
// an error, such as OOM, READONLY or NOREPLICAS, the call is not repeated: Redis would answer the same
// again.
func retryIfAnswerLost(call func() (verdict, error)) (v verdict, isRepeated bool, err error) {
	v, err = call()
	_, isAnswer := errors.AsType[redis.Error](err)
	if err == nil || isAnswer || errors.Is(err, errMalformedAnswer) {
		return v, false, err
	}
	v, err = call()
	return v, true, err
}
