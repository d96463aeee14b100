package refresh

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisstate"
)

// AccessToken holds the access token claims that Denied needs.
type AccessToken struct {
	ID       string // the jti claim
	SID      string // empty if the token has no session
	Subject  string
	ClientID string    // the token's client, which may differ from the session's
	IssuedAt time.Time // ignored if ClientID is the session's client
	// Login is the [Login.Reference] of a token that came from an identity provider's token.
	Login string
}

// Denied reports whether an access token has been revoked. On error, the caller must not
// accept the token.
//
// Any token is denied if its ID is on the [redisstate.Denylist] with the store's prefix. A
// token with a session is denied if the session's record is missing, corrupt, revoked or
// expired, or if a revoked-before time covers the session. A token without a session is
// denied if it was issued no later than its subject's or client's revoked-before time,
// allowing for clock skew. A user's token is also denied if it precedes the logout of all users,
// or its login has ended at the identity provider.
//
// A client can obtain a token for another client's session through token exchange (RFC
// 8693). Such a token is also subject to the exchanging client's revoked-before time.
// Revoking that client therefore invalidates the tokens it holds, but does not prevent it
// from making new exchanges for the same session.
func (s *Store) Denied(ctx context.Context, t AccessToken) (denied bool, err error) {
	if t.SID != "" && !IsSID(t.SID) {
		return true, nil
	}
	start := s.cfg.Now()
	pipe := s.cfg.Redis.Pipeline()
	key := redisstate.DenylistKey(s.cfg.Prefix, t.ID)
	listed := pipe.Exists(ctx, key)
	evaluate := s.queueStatusReads(ctx, pipe, t)

	// A gateway may verify a token for every request, so all reads share one round trip. A
	// cluster is the exception: a pipeline waits for every node involved, so a dead node
	// would delay the rejection of a token that is on the denylist of another node.
	first, second := pipe.Cmds(), []redis.Cmder(nil)
	if _, cluster := s.cfg.Redis.(*redis.ClusterClient); cluster {
		first, second = first[:1], first[1:]
	}
	if err = s.process(ctx, first); err == nil {
		err = listed.Err()
	}
	if err != nil {
		return false, unavailable("checking the denylist", err)
	}
	if listed.Val() > 0 || s.coversIssuedAt(s.cfg.Guard.Lost(ctx, key), t.IssuedAt) {
		return true, nil
	}

	// The metric covers session operations, which a denylist lookup alone is not.
	if second != nil {
		start = s.cfg.Now()
	}
	defer s.measure("denied", start, &err)
	if second != nil {
		if err := s.process(ctx, second); err != nil {
			return false, unavailable("reading a token's status", err)
		}
	}
	return evaluate()
}

// queueStatusReads adds to pipe the commands that read t's revoked-before times and session.
// Call the returned function after executing pipe, to learn whether they deny t.
func (s *Store) queueStatusReads(ctx context.Context, pipe redis.Pipeliner, t AccessToken) func() (denied bool, err error) {
	owner := Owner{Subject: t.Subject, ClientID: t.ClientID}
	keys := s.keyspace.revokedBeforeKeys(owner)
	login := s.keyspace.parseReference(t.Login)
	readTimes := s.queueRevokedBeforeReads(ctx, pipe, login.appendKeys(slices.Clip(keys)))
	if t.SID == "" {
		return func() (bool, error) {
			times, err := readTimes()
			revokedBefore := latestOf(times, keys)
			if t.Subject != t.ClientID {
				revokedBefore = max(revokedBefore, s.cfg.Guard.LogoutAll())
			}
			return login.isLoggedOut(times) || s.coversIssuedAt(revokedBefore, t.IssuedAt), err
		}
	}

	readRecords := s.queueRecords(ctx, pipe, []string{t.SID})
	return func() (bool, error) {
		times, err := readTimes()
		if err != nil || login.isLoggedOut(times) {
			return err == nil, err
		}
		now, records, err := readRecords()
		if err != nil {
			return false, unavailable("reading a session", err)
		}

		ctx, cancel := s.withTimeout(ctx) // verifying the record may need a key from Vault
		defer cancel()
		active, err := s.activeSessions(ctx, now, []string{t.SID}, records)
		if err != nil {
			return false, err
		}
		if len(active) == 0 {
			return true, nil
		}

		session := active[0]
		if session.ClientID == t.ClientID {
			return session.revokedBy(latestOf(times, keys)), nil
		}

		if s.coversIssuedAt(latestOf(times, s.keyspace.clientRevokedBeforeKeys(owner)), t.IssuedAt) {
			return true, nil
		}
		revokedBefore, err := s.latestRevokedBefore(ctx, &session)
		if err != nil {
			return false, err
		}
		return session.revokedBy(revokedBefore), nil
	}
}

// coversIssuedAt reports whether revokedBefore covers a token issued at the given time. It
// allows for clock skew, because revokedBefore comes from the Redis clock and issuedAt does
// not.
func (s *Store) coversIssuedAt(revokedBefore int64, issuedAt time.Time) bool {
	return revokedBefore != 0 && issuedAt.UnixMilli() <= revokedBefore+s.cfg.ClockSkew.Milliseconds()
}
