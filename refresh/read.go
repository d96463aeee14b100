package refresh

import (
	"context"
	"crypto/hmac"
	"errors"

	"github.com/redis/go-redis/v9"
)

// Inspect returns the session of a refresh token if a refresh by the client would accept the token at this
// moment. It changes nothing: for a reuse it returns ErrInvalid, but does not revoke the session.
//
// The token may belong to another client. The caller must compare Session.ClientID with clientID.
func (s *Store) Inspect(ctx context.Context, token, clientID string) (session Session, err error) {
	defer s.measure("inspect", s.cfg.Now(), &err)
	a, err := s.checkToken(ctx, token, clientID)
	if err != nil {
		return Session{}, err
	}
	session, err = s.sessionFrom(ctx, a.sid, a.checked)
	if err != nil {
		return Session{}, err
	}
	switch a.checked.outcome { //nolint:exhaustive // with all others a refresh succeeds
	case outcomeReuse, outcomeOvertaken: // in both cases the token was used before
		return Session{}, invalid(CauseReuse)
	case outcomeRolledBack:
		return Session{}, invalid(CauseRolledBack)
	}
	notBefore, err := s.latestNotBefore(ctx, session.owner())
	if err != nil {
		return Session{}, err
	}
	if session.isEndedBy(notBefore) {
		return Session{}, invalid(CauseRevoked)
	}
	return session, nil
}

// causeWithoutSession contains the outcomes for which there is no usable session, each with the
// cause of the refusal.
var causeWithoutSession = map[outcome]Cause{
	outcomeAbsent: CauseAbsent, outcomeRevoked: CauseRevoked, outcomeExpired: CauseExpired, outcomeBad: CauseTampered,
}

// sessionFrom returns the session in the verdict's record. If the session has ended, the error says why.
func (s *Store) sessionFrom(ctx context.Context, sid string, v verdict) (Session, error) {
	if cause, ok := causeWithoutSession[v.outcome]; ok {
		return Session{}, invalid(cause)
	}
	if v.record == nil {
		return Session{}, unavailable("reading a session", errMalformedAnswer)
	}
	return s.verifiedSession(ctx, sid, v.record)
}

// verifiedSession returns the session of a record whose seal is right. It returns ErrInvalid if the
// seal is wrong, because then another program has changed the record. A store without keys cannot
// check seals, and trusts every record.
func (s *Store) verifiedSession(ctx context.Context, sid string, r *record) (Session, error) {
	session, err := r.session(sid)
	if err != nil {
		return Session{}, invalid(CauseTampered)
	}
	if s.cfg.Keys == nil {
		return session, nil
	}
	keys, err := s.keysOf(ctx, r.sealVersion)
	if errors.Is(err, ErrInvalid) && s.isFutureVersion(r.sealVersion) {
		// keysOf returns CauseRetiredKey for every version without a key. But this version was not
		// retired: it does not exist yet, so Signet cannot have written it.
		return Session{}, invalid(CauseTampered)
	}
	if err != nil {
		return Session{}, err
	}
	if !hmac.Equal(r.seal, sealOf(keys.seal, sid, r.absoluteEnd, r.body)) {
		return Session{}, invalid(CauseTampered)
	}
	return session, nil
}

// isFutureVersion reports whether a version of the MAC key does not exist yet, so that it
// cannot have sealed anything.
func (s *Store) isFutureVersion(version int) bool {
	newest, err := s.currentKeys()
	return err == nil && version > newest.version
}

// activeSessions returns the sessions whose records are neither revoked nor expired. Records that
// another program has changed are left out. records[i] is the record of sids[i], or "" if there is
// none. now is Redis' time in ms.
//
// The caller must also check the not-befores, which the records do not contain.
func (s *Store) activeSessions(ctx context.Context, now int64, sids, records []string) ([]Session, error) {
	sessions := make([]Session, 0, len(sids))
	for i, sid := range sids {
		r, ok := parseRecord(records[i])
		if !ok || !r.isActive(now) {
			continue
		}
		session, err := s.verifiedSession(ctx, sid, r)
		if errors.Is(err, ErrInvalid) {
			continue
		}
		if err != nil {
			return nil, err
		}
		sessions = append(sessions, session)
	}
	return sessions, nil
}

// fetch reads the records of sessions, and Redis' time in ms, in one round trip. The record of a
// session is "" if the key does not exist or has a value of another type.
func (s *Store) fetch(ctx context.Context, sids []string) (now int64, records []string, err error) {
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	pipe := s.cfg.Redis.Pipeline()
	read := s.queueRecords(ctx, pipe, sids)
	// The error of Exec is ignored, because a missing key also causes one. read checks the error of
	// each command.
	_, _ = pipe.Exec(ctx)
	return read()
}

// timeScript returns the time of the node that stores a key, in ms. The command TIME has no key, so a
// cluster client would send it to a random node. If that node were down, reading a session would
// fail although the node with the session is up.
const timeScript = `local clock = redis.call('TIME')
return tonumber(clock[1]) * 1000 + math.floor(tonumber(clock[2]) / 1000)`

// queueRecords adds commands to a pipeline that read Redis' time and the records of sessions. There
// must be at least one sid. The caller executes the pipeline, and then calls the returned function,
// which parses the answers and returns the same values as fetch.
func (s *Store) queueRecords(ctx context.Context, pipe redis.Pipeliner, sids []string) func() (now int64, records []string, err error) {
	askedTime := pipe.Eval(ctx, timeScript, []string{s.keyspace.session(sids[0])})
	gets := make([]*redis.StringCmd, len(sids))
	for i, sid := range sids {
		gets[i] = pipe.Get(ctx, s.keyspace.session(sid))
	}
	return func() (int64, []string, error) {
		now, err := askedTime.Int64()
		if err != nil {
			return 0, nil, err
		}
		records := make([]string, len(sids))
		for i, get := range gets {
			record, err := get.Result()
			if err != nil && !errors.Is(err, redis.Nil) && !redis.HasErrorPrefix(err, "WRONGTYPE") {
				return 0, nil, err
			}
			records[i] = record
		}
		return now, records, nil
	}
}
