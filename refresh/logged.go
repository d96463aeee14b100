package refresh

import (
	"context"
	_ "embed" // for the Lua scripts
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/errmark"
	"signet/redis/redisstate"
)

var (
	//go:embed revokeagain.lua
	revokeAgainSource string
	//go:embed revokeuntil.lua
	revokeUntilSource string

	revokeAgainScript = redis.NewScript(redisstate.SetEvenIfFull + revokeAgainSource)
	revokeUntilScript = redis.NewScript(redisstate.SetEvenIfFull + revokeUntilSource)
)

// The kinds of a store's entries in the revocation log. These names are stored.
const (
	kindSession = "session"  // one session
	kindOwner   = "sessions" // the revoked-before time of a subject, a client or both
	kindLogout  = "logout"   // an identity provider's logout
)

// registerKinds tells Config.Guard how to apply the store's entries.
func (s *Store) registerKinds() {
	s.cfg.Guard.Register(redisstate.RevocationKind{
		Name:   kindSession,
		Keys:   []string{"s:"},
		Script: revokeAgainScript,
		Args:   []any{s.cfg.TombstoneTTL.Milliseconds(), tombstone(noRevokedBefore)},
	})
	s.cfg.Guard.Register(redisstate.RevocationKind{
		Name:   kindOwner,
		Keys:   []string{"nu:", "nc:", "np:"},
		Script: revokeUntilScript,
	})
	s.cfg.Guard.Register(redisstate.RevocationKind{
		Name:   kindLogout,
		Keys:   []string{"nu:"},
		Script: revokeUntilScript,
		Expand: s.sessionsOfLogout,
	})
}

// record logs revocations, which may be acknowledged once it succeeds.
func (s *Store) record(ctx context.Context, entries ...redisstate.Entry) error {
	if err := s.cfg.Guard.Record(ctx, entries...); err != nil {
		return errmark.With(err, ErrUnavailable) // without its text, because sessions may work
	}
	return nil
}

// sessionEntry returns the entry that revokes a session until it would have expired. The verdict
// holds the session's last record, if that is known. The idle timeout does not count, because the
// session can be refreshed while its revocation is lost.
func (s *Store) sessionEntry(sid string, v verdict) redisstate.Entry {
	ttl := s.cfg.Absolute
	if v.record != nil {
		ttl = millis(v.record.absoluteExpiry - v.now)
	}
	return redisstate.Entry{Kind: kindSession, Key: s.keyspace.session(sid), TTL: ttl + s.cfg.ClockSkew}
}

// sessionsOfLogout returns an entry for each session that a logout covers. The original request has
// missed those that Redis lacked at the time, and those started while the logout was lost.
func (s *Store) sessionsOfLogout(ctx context.Context, logout redisstate.Entry) (entries []redisstate.Entry, err error) {
	err = s.eachLoginBatch(ctx, logout, func(sids []string) error {
		for _, sid := range sids {
			entries = append(entries, s.sessionEntry(sid, verdict{}))
		}
		return nil
	})
	return entries, err
}

// millis converts a TTL that comes from Redis, and so might overflow a Duration.
func millis(ms int64) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	return time.Duration(min(ms, century.Milliseconds())) * time.Millisecond
}
