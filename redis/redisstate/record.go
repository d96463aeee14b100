package redisstate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/errmark"
	"signet/vaultkeys/revocationlog"
)

// An Entry is a revocation in the log. In this package's interface, its Key includes the
// deployment's prefix.
type Entry = revocationlog.Entry

// kindToken is the kind of a [Denylist]'s entries.
const kindToken = "token"

// A RevocationKind describes how to apply one kind of [Entry].
type RevocationKind struct {
	// Name is the Kind of the entries, and the value of the metric's kind label.
	Name string
	// Keys lists how the entries' keys start, after the deployment's prefix.
	Keys []string
	// Script applies an entry, and must be idempotent. It receives the key, and as arguments the
	// TTL in ms, the entry's time and Args. It returns 1 if Redis lacked the revocation, or else 0.
	Script *redis.Script
	Args   []any
	// Expand, if set, returns further entries that an applied entry implies. It may read only from
	// the server that has the entry's key.
	Expand func(context.Context, Entry) ([]Entry, error)
}

// Register adds a kind of revocation. Call it before the guard is used.
func (g *Guard) Register(kind RevocationKind) {
	if g != nil {
		g.kinds[kind.Name] = kind
		g.restored.WithLabelValues(kind.Name)
	}
}

// ErrNotLogged means that Vault has not confirmed a revocation.
var ErrNotLogged = errors.New("the revocation is not in the log")

// Record writes revocations to the log and then to Redis. They may be acknowledged once it
// succeeds. The caller has already tried Redis, so that they take effect without Vault, but that
// server may have gone back since, and caught up with a log that did not have them yet.
//
// Even if ctx is done, the log receives the entries, at the latest when Vault is back.
func (g *Guard) Record(ctx context.Context, entries ...Entry) error {
	if g == nil {
		return nil
	}
	stored := slices.Clone(entries)
	for i := range stored {
		stored[i].Key = strings.TrimPrefix(stored[i].Key, g.prefix)
	}
	if _, err := g.cfg.Log.Append(ctx, revocationlog.Change{Entries: stored}); err != nil {
		return errmark.With(err, ErrNotLogged)
	}

	for _, cmd := range g.apply(ctx, entries) {
		if cmd.Err() != nil {
			return unavailable("applying a logged revocation", cmd.Err())
		}
	}
	return nil
}

// RecordLogoutAll writes the time of a logout of all users to the log, from where replicas copy it
// to Redis. It also tries Redis itself, and returns that error separately.
func (g *Guard) RecordLogoutAll(ctx context.Context, at time.Time) (logErr, redisErr error) {
	_, logErr = g.cfg.Log.Append(ctx, revocationlog.Change{LogoutAll: at})
	if errors.Is(logErr, revocationlog.ErrFutureTime) {
		return logErr, logErr
	}

	primaries := g.findPrimaries(ctx)
	if len(primaries) == 0 {
		redisErr = errNoSlot
	}
	for _, s := range primaries {
		err := errCursorChanged
		for attempt := 0; attempt < 5 && errors.Is(err, errCursorChanged); attempt++ {
			err = g.storeLogoutAll(ctx, s, at.UnixMilli())
		}
		redisErr = cmp.Or(redisErr, err)
	}
	return logErr, unavailable("storing the logout of all users", redisErr)
}

func (g *Guard) storeLogoutAll(ctx context.Context, s *server, at int64) error {
	p, err := g.probe(ctx, s)
	if err != nil {
		return err
	}
	next := p.cursor
	next.LogoutAll = max(next.LogoutAll, at)
	return g.writeCursor(ctx, s, p, next)
}

// apply runs the entries' scripts in one pipeline, and returns their commands.
func (g *Guard) apply(ctx context.Context, entries []Entry) []*redis.Cmd {
	pipe := g.client.Pipeline()
	cmds := make([]*redis.Cmd, len(entries))
	for i, e := range entries {
		kind := g.kinds[e.Kind]
		args := append([]any{max(1, e.TTL.Milliseconds()), e.At}, kind.Args...)
		cmds[i] = kind.Script.Eval(ctx, pipe, []string{e.Key}, args...) // a pipeline cannot fall back from EVALSHA
	}
	_, _ = pipe.Exec(ctx) // errors are checked per command
	return cmds
}

// replay applies entries from the log for the catch-up of s, and returns how many Redis lacked.
func (g *Guard) replay(ctx context.Context, s *server, logged []Entry) (restored int, err error) {
	var entries []Entry
	for _, e := range logged {
		starts := func(prefix string) bool { return strings.HasPrefix(e.Key, prefix) }
		if !slices.ContainsFunc(g.kinds[e.Kind].Keys, starts) || starts(cursorPrefix) {
			g.cfg.Log.ReportDiscarded(ctx, 1)
			continue
		}
		e.Key = g.prefix + e.Key
		entries = append(entries, e)
	}

	for len(entries) > 0 {
		var n int
		if n, entries, err = g.applyFor(ctx, s, entries); err != nil {
			return restored, err
		}
		restored += n
	}
	return restored, nil
}

// applyFor applies entries, and returns how many Redis lacked, and the entries that they imply.
//
// It applies even those whose keys are on other primaries than s, because keys migrate. But it
// ignores their failures, which would make one dead shard stop all others. That shard's own cursor
// is still before them.
func (g *Guard) applyFor(ctx context.Context, s *server, entries []Entry) (restored int, implied []Entry, err error) {
	foreign := func(e Entry) *server {
		if owner := g.owner(ctx, e.Key); owner != s {
			return owner
		}
		return nil
	}
	entries = slices.DeleteFunc(entries, func(e Entry) bool {
		owner := foreign(e)
		return owner != nil && owner.state().down
	})

	for i, cmd := range g.apply(ctx, entries) {
		e := entries[i]
		lacked, err := cmd.Bool()
		if lacked {
			g.restored.WithLabelValues(e.Kind).Inc()
			restored++
		}
		if expand := g.kinds[e.Kind].Expand; err == nil && expand != nil {
			var more []Entry
			more, err = expand(ctx, e)
			implied = append(implied, more...)
		}
		if err != nil && foreign(e) == nil {
			return restored, nil, err
		}
	}
	return restored, implied, nil
}
