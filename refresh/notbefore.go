package refresh

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

// A not-before is a time in Redis, in ms, which belongs to a subject, to a client, or to a subject
// at a client. It ends all of their sessions that began up to this time. Every use of a session
// checks the not-befores. So a session also ends if its index entry is missing, and it stays ended
// if a failover of Redis brings its old record back.

// The zero value means that there was no change.
type notBeforeChange struct {
	key string
	at  int64 // the new not-before, in ms
	old int64 // the previous not-before, in ms; 0 = there was none
}

func (s *Store) setNotBefore(ctx context.Context, o Owner) (notBeforeChange, error) {
	// Redis must keep the not-before until all sessions and access tokens from before it have expired, and tokens
	// of other issuers, see [Login]. TombstoneTTL is longer than any access token is accepted.
	life := max(s.cfg.Absolute, s.cfg.TombstoneTTL, MaxLoginAge+s.cfg.ClockSkew) + s.cfg.ClockSkew
	key := s.keyspace.notBefore(o)
	answer, err := s.runDurably(ctx, notBeforeScript, []string{key, s.keyspace.index(o)}, life.Milliseconds()).Int64Slice()
	if err != nil {
		return notBeforeChange{}, unavailable("setting a not-before", err)
	}
	if len(answer) != 2 {
		return notBeforeChange{}, unavailable("setting a not-before", errMalformedAnswer)
	}
	return notBeforeChange{key: key, at: answer[0], old: answer[1]}, nil
}

// The result is in ms; 0 = there is none.
func (s *Store) latestNotBefore(ctx context.Context, o Owner) (int64, error) {
	keys := s.keyspace.notBefores(o)
	notBefores, err := s.readNotBefores(ctx, keys)
	return latestOf(notBefores, keys), err
}

// The values are in ms; 0 = there is none.
func (s *Store) readNotBefores(ctx context.Context, keys []string) (map[string]int64, error) {
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	pipe := s.cfg.Redis.Pipeline()
	read := queueNotBefores(ctx, pipe, keys)
	if err := s.pipelined.Process(ctx, pipe.Cmds()...); err != nil {
		return nil, unavailable("reading a not-before", err)
	}
	return read()
}

// The caller executes the pipeline before it calls the returned function.
func queueNotBefores(ctx context.Context, pipe redis.Pipeliner, keys []string) func() (map[string]int64, error) {
	gets := map[string]*redis.StringCmd{}
	for _, key := range keys {
		if gets[key] == nil { // a key that is there several times is read once
			gets[key] = pipe.Get(ctx, key)
		}
	}
	return func() (map[string]int64, error) {
		notBefores := make(map[string]int64, len(gets))
		for key, get := range gets {
			at, err := parseNotBefore(get)
			if err != nil {
				return nil, unavailable("reading a not-before", err)
			}
			notBefores[key] = at
		}
		return notBefores, nil
	}
}

func latestOf(notBefores map[string]int64, keys []string) int64 {
	latest := int64(0)
	for _, key := range keys {
		latest = max(latest, notBefores[key])
	}
	return latest
}

// A value that is no time is an error, because another program has overwritten the not-before. If it counted as 0,
// revoked sessions would be active again.
func parseNotBefore(get *redis.StringCmd) (int64, error) {
	at, err := get.Int64()
	if errors.Is(err, redis.Nil) {
		return 0, nil
	}
	if errors.Is(err, strconv.ErrSyntax) || errors.Is(err, strconv.ErrRange) || at < 0 {
		key := get.Args()[1]
		return 0, fmt.Errorf("%v is not a time: delete the key or revoke again", key)
	}
	return at, err
}

// RevokeAll sets a not-before, and then counts the sessions that were active until then. For this it passes the
// change: begunAfterNotBefores uses the previous not-before instead of the new one.
func (s *Store) begunAfterNotBefores(ctx context.Context, sessions []Session, change notBeforeChange) ([]Session, error) {
	if len(sessions) == 0 {
		return nil, nil
	}
	var keys []string
	for i := range sessions {
		keys = append(keys, s.keyspace.notBefores(sessions[i].owner())...)
	}
	notBefores, err := s.readNotBefores(ctx, keys)
	if err != nil {
		return nil, err
	}
	notBefores[change.key] = change.old // the zero value has no effect, because no key is empty
	return slices.DeleteFunc(sessions, func(session Session) bool {
		return session.isEndedBy(latestOf(notBefores, s.keyspace.notBefores(session.owner())))
	}), nil
}

func (s *Session) isEndedBy(notBefore int64) bool { return s.CreatedAt.UnixMilli() <= notBefore }

// AccessToken contains the claims of an access token from which Denied decides.
type AccessToken struct {
	SID      string // the session; "" = the token belongs to no session
	Subject  string
	ClientID string    // the client that got the token, which need not be that of the session
	IssuedAt time.Time // not used if the client is that of the session
}

// Denied reports whether an access token was revoked before its exp.
//
// A token of a session is denied if the session's record is missing, damaged, revoked or
// expired, or if a not-before ended the session. A token without a session is denied if it was
// issued up to a not-before of its subject or client, plus the skew between two clocks.
//
// A client may have got the token of another client's session, by a token exchange (RFC 8693). Such a token is
// also denied if it was issued up to a not-before of the client that got it. So revoking everything of that
// client ends the tokens that it has, and it can get new ones for the same session.
//
// If Redis cannot be asked, Denied returns an error: the answer must not count as "not denied".
func (s *Store) Denied(ctx context.Context, t AccessToken) (denied bool, err error) {
	defer s.measure("denied", s.cfg.Now(), &err)
	owner := Owner{Subject: t.Subject, ClientID: t.ClientID}
	if t.SID == "" {
		notBefore, err := s.latestNotBefore(ctx, owner)
		if err != nil {
			return false, err
		}
		return s.isIssuedUpTo(notBefore, t.IssuedAt), nil
	}
	if !IsSID(t.SID) {
		return true, nil
	}
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	keys := s.keyspace.notBefores(owner)
	pipe := s.cfg.Redis.Pipeline()
	readNotBefores := queueNotBefores(ctx, pipe, keys)
	readRecords := s.queueRecords(ctx, pipe, []string{t.SID})
	if err := s.pipelined.Process(ctx, pipe.Cmds()...); err != nil {
		return false, unavailable("reading a session", err)
	}
	notBefores, err := readNotBefores()
	if err != nil {
		return false, err
	}
	now, records, err := readRecords()
	if err != nil {
		return false, unavailable("reading a session", err)
	}
	found, err := s.activeSessions(ctx, now, []string{t.SID}, records)
	if err != nil {
		return false, err
	}
	if len(found) == 0 {
		return true, nil
	}
	session := found[0]
	if session.ClientID == t.ClientID {
		return session.isEndedBy(latestOf(notBefores, keys)), nil
	}
	if s.isIssuedUpTo(latestOf(notBefores, s.keyspace.clientNotBefores(owner)), t.IssuedAt) {
		return true, nil
	}
	notBefore, err := s.latestNotBefore(ctx, session.owner())
	if err != nil {
		return false, err
	}
	return session.isEndedBy(notBefore), nil
}

// isIssuedUpTo reports whether a not-before ends a token that has a time by another clock than Redis'.
func (s *Store) isIssuedUpTo(notBefore int64, issuedAt time.Time) bool {
	return notBefore != 0 && issuedAt.UnixMilli() <= notBefore+s.cfg.ClockSkew.Milliseconds()
}
