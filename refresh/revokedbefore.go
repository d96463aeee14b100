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

// A revoked-before time, stored in Redis in ms, revokes every session created up to that time
// for a subject, a client, or a subject at one client. It is checked on every use of a session,
// so it works even if the index entry is missing or a failover restores the old record.

// A revokedBeforeChange describes an update to a revoked-before time. The zero value means
// no change.
type revokedBeforeChange struct {
	key string
	at  int64 // new value, in ms
	old int64 // previous value in ms, or 0
}

func (s *Store) setRevokedBefore(ctx context.Context, o Owner) (revokedBeforeChange, error) {
	// The key must outlive every earlier session, access token and IdP token (see [Login]).
	// TombstoneTTL already exceeds the validity of any access token.
	ttl := max(s.cfg.Absolute, s.cfg.TombstoneTTL, MaxLoginAge+s.cfg.ClockSkew) + s.cfg.ClockSkew
	key := s.keyspace.revokedBefore(o)
	reply, err := s.runDurably(ctx, revokedBeforeScript, []string{key, s.keyspace.index(o)}, ttl.Milliseconds()).Int64Slice()
	if err != nil {
		return revokedBeforeChange{}, unavailable("setting a revoked-before time", err)
	}
	if len(reply) != 2 {
		return revokedBeforeChange{}, unavailable("setting a revoked-before time", errMalformedResult)
	}
	return revokedBeforeChange{key: key, at: reply[0], old: reply[1]}, nil
}

// latestRevokedBefore returns the latest revoked-before time for o in ms, or 0 if none.
func (s *Store) latestRevokedBefore(ctx context.Context, o Owner) (int64, error) {
	keys := s.keyspace.revokedBefores(o)
	revokedBefores, err := s.readRevokedBefores(ctx, keys)
	return latestOf(revokedBefores, keys), err
}

// readRevokedBefores returns the time in ms stored at each key, or 0 if it is unset.
func (s *Store) readRevokedBefores(ctx context.Context, keys []string) (map[string]int64, error) {
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	pipe := s.cfg.Redis.Pipeline()
	read := queueRevokedBefores(ctx, pipe, keys)
	if err := s.pipelined.Process(ctx, pipe.Cmds()...); err != nil {
		return nil, unavailable("reading a revoked-before time", err)
	}
	return read()
}

// queueRevokedBefores adds reads of keys to pipe. Call the returned function after executing
// pipe.
func queueRevokedBefores(ctx context.Context, pipe redis.Pipeliner, keys []string) func() (map[string]int64, error) {
	gets := map[string]*redis.StringCmd{}
	for _, key := range keys {
		if gets[key] == nil { // keys may repeat
			gets[key] = pipe.Get(ctx, key)
		}
	}
	return func() (map[string]int64, error) {
		revokedBefores := make(map[string]int64, len(gets))
		for key, get := range gets {
			at, err := parseRevokedBefore(get)
			if err != nil {
				return nil, unavailable("reading a revoked-before time", err)
			}
			revokedBefores[key] = at
		}
		return revokedBefores, nil
	}
}

func latestOf(revokedBefores map[string]int64, keys []string) int64 {
	latest := int64(0)
	for _, key := range keys {
		latest = max(latest, revokedBefores[key])
	}
	return latest
}

// parseRevokedBefore fails on a malformed value, because treating it as 0 would reactivate
// revoked sessions.
func parseRevokedBefore(get *redis.StringCmd) (int64, error) {
	at, err := get.Int64()
	if errors.Is(err, redis.Nil) {
		return 0, nil
	}
	if errors.Is(err, strconv.ErrSyntax) || errors.Is(err, strconv.ErrRange) || at < 0 {
		key := get.Args()[1]
		return 0, fmt.Errorf("%v does not hold a valid time; delete the key or revoke again", key)
	}
	return at, err
}

// filterRevoked drops the sessions covered by a revoked-before time. It acts as if the given
// change had not been applied, which lets RevokeAll count the sessions that were active before
// its update.
func (s *Store) filterRevoked(ctx context.Context, sessions []Session, change revokedBeforeChange) ([]Session, error) {
	if len(sessions) == 0 {
		return nil, nil
	}
	var keys []string
	for i := range sessions {
		keys = append(keys, s.keyspace.revokedBefores(sessions[i].owner())...)
	}
	revokedBefores, err := s.readRevokedBefores(ctx, keys)
	if err != nil {
		return nil, err
	}
	revokedBefores[change.key] = change.old // harmless for the zero value, since no key is empty
	return slices.DeleteFunc(sessions, func(session Session) bool {
		return session.revokedBy(latestOf(revokedBefores, s.keyspace.revokedBefores(session.owner())))
	}), nil
}

func (s *Session) revokedBy(revokedBefore int64) bool {
	return s.CreatedAt.UnixMilli() <= revokedBefore
}

// AccessToken holds the access token claims that Denied needs.
type AccessToken struct {
	SID      string // empty if the token has no session
	Subject  string
	ClientID string    // the token's client, which may differ from the session's
	IssuedAt time.Time // ignored if ClientID is the session's client
}

// Denied reports whether an access token has been revoked. On error, the caller must not
// accept the token.
//
// A token with a session is denied if the session's record is missing, corrupt, revoked or
// expired, or if a revoked-before time covers the session. A token without a session is denied
// if it was issued no later than its subject's or client's revoked-before time, allowing for
// clock skew.
//
// A client can obtain a token for another client's session by token exchange (RFC 8693). Such a
// token is also subject to the exchanging client's revoked-before time. Revoking that client
// thus invalidates the tokens it holds without preventing new exchanges for the same session.
func (s *Store) Denied(ctx context.Context, t AccessToken) (denied bool, err error) {
	defer s.measure("denied", s.cfg.Now(), &err)
	owner := Owner{Subject: t.Subject, ClientID: t.ClientID}
	if t.SID == "" {
		revokedBefore, err := s.latestRevokedBefore(ctx, owner)
		if err != nil {
			return false, err
		}
		return s.coversIssuedAt(revokedBefore, t.IssuedAt), nil
	}
	if !IsSID(t.SID) {
		return true, nil
	}
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	keys := s.keyspace.revokedBefores(owner)
	pipe := s.cfg.Redis.Pipeline()
	readRevokedBefores := queueRevokedBefores(ctx, pipe, keys)
	readRecords := s.queueRecords(ctx, pipe, []string{t.SID})
	if err := s.pipelined.Process(ctx, pipe.Cmds()...); err != nil {
		return false, unavailable("reading a session", err)
	}
	revokedBefores, err := readRevokedBefores()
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
		return session.revokedBy(latestOf(revokedBefores, keys)), nil
	}
	if s.coversIssuedAt(latestOf(revokedBefores, s.keyspace.clientRevokedBefores(owner)), t.IssuedAt) {
		return true, nil
	}
	revokedBefore, err := s.latestRevokedBefore(ctx, session.owner())
	if err != nil {
		return false, err
	}
	return session.revokedBy(revokedBefore), nil
}

// coversIssuedAt reports whether revokedBefore covers a token whose issue time comes from a
// clock other than Redis's.
func (s *Store) coversIssuedAt(revokedBefore int64, issuedAt time.Time) bool {
	return revokedBefore != 0 && issuedAt.UnixMilli() <= revokedBefore+s.cfg.ClockSkew.Milliseconds()
}
