package redisstate

import (
	"context"
	"errors"
	"time"

	"signet/internal/wait"
	"signet/vaultkeys/revocationlog"
)

// evictionPause is how long a server must have evicted nothing before it catches up.
const evictionPause = 10 * time.Second

// ErrEvicting means that a server has evicted keys, which may have been revocations.
var ErrEvicting = errors.New("the server has evicted keys in the last 10 seconds; set maxmemory-policy to noeviction")

var errReplicaBehind = errors.New("the server is a Redis replica, and its primary has not received the latest revocations")

// syncAndUnlock brings s up to date, and then unlocks s.syncing.
func (g *Guard) syncAndUnlock(ctx context.Context, s *server) error {
	defer s.syncing.Unlock()

	// Other replicas move the cursor too, and a server can change in the middle of a sync.
	err := g.sync(ctx, s)
	for attempt := 1; attempt < 5 && errors.Is(err, errCursorChanged); attempt++ {
		err = g.sync(ctx, s)
	}

	s.update(func(state *serverState) { state.tried, state.err = true, err })
	// The canary reports a server that is down, and the log reports Vault's faults.
	if err == nil || (!s.trusted() && !s.state().down) {
		s.outage.LogChange(ctx, g.cfg.Logger, err)
	}
	return err
}

func (g *Guard) sync(ctx context.Context, s *server) error {
	p, err := g.probe(ctx, s)
	s.update(func(state *serverState) {
		if state.down && err == nil { // the other primaries' replays have skipped its keys
			state.faultAt = time.Now()
		}
		state.down = err != nil
	})
	if err != nil {
		if s.state().identity == "" { // it may have restarted, and could not tell
			s.distrust()
		}
		return err
	}

	from, evicting := g.evaluate(s, p)
	if evicting {
		// A restart resets the count of evictions, so the cursor must remember them.
		from.Position = revocationlog.Position{}
		return errors.Join(ErrEvicting, g.writeCursor(ctx, s, p, from))
	}

	epoch := s.epoch.Load()
	if s.state().identity != p.info.Identity() {
		return errCursorChanged
	}
	head, err := g.currentHead(ctx, from, s.trustedSince(epoch))
	if err != nil {
		return err
	}

	if p.info.IsReplica {
		err = g.awaitPrimary(ctx, s, head)
	} else {
		err = g.catchUp(ctx, s, epoch, p, from, head)
	}
	if err == nil && !s.trust(epoch) {
		return errCursorChanged
	}
	return err
}

// evaluate distrusts s if the probe shows a loss. It returns the cursor from which s must catch
// up, and reports whether it must first stop evicting.
func (g *Guard) evaluate(s *server, p probe) (from cursor, evicting bool) {
	from = p.cursor
	s.update(func(state *serverState) {
		// The cursor's slot has migrated, but the data that it stood for is still there.
		if (state.heir && p.text == "") || (p.key != state.key && s.trusted()) {
			from = state.cursor
			from.Server, from.Evicted = p.info.Identity(), min(from.Evicted, p.info.Evicted)
		}
		from.Lost = max(from.Lost, state.lost)
		if s.trusted() && !from.Position.Reaches(state.cursor.Position) {
			s.distrustLocked()
		}

		now := g.cfg.Now()
		if p.info.Evicted != state.evicted {
			state.evicted, state.evictedAt = p.info.Evicted, now
		}
		replayed := from.Server == p.info.Identity() && from.Evicted == p.info.Evicted
		if p.info.Evicted > 0 && !replayed && !p.info.IsReplica {
			s.distrustLocked()
			from.Position = revocationlog.Position{}
			evicting = now.Sub(state.evictedAt) < evictionPause
		}
	})
	g.raiseLogoutAll(from.LogoutAll)
	return from, evicting
}

// currentHead returns the head that a server with the given cursor must reach. It also repairs a
// log that has lost the logout of all users.
func (g *Guard) currentHead(ctx context.Context, from cursor, trusted bool) (*revocationlog.Head, error) {
	log := g.cfg.Log
	head := log.Head()
	if trusted && head.Position() != from.Position {
		var err error
		if head, err = log.Read(ctx); err != nil {
			return nil, err
		}
	}

	// A cursor beyond the head means a stale read or a restored Vault. Only a write can tell.
	logoutAll := g.LogoutAll()
	if trusted && head.Position().Reaches(from.Position) && head.LogoutAll() >= logoutAll {
		return head, nil
	}
	return log.Append(ctx, revocationlog.Change{LogoutAll: time.UnixMilli(logoutAll)})
}

// catchUp applies the log from a cursor to head, and then moves the cursor.
func (g *Guard) catchUp(ctx context.Context, s *server, epoch uint64, p probe, from cursor, head *revocationlog.Head) error {
	next := cursor{
		Position:  head.Position(),
		Server:    p.info.Identity(),
		Evicted:   p.info.Evicted,
		Lost:      from.Lost,
		LogoutAll: g.LogoutAll(),
	}
	if lost := head.Lost(from.Position); lost != 0 {
		if g.cluster != nil && p.text == "" && g.mayReceiveCursor(s) {
			return errNoCursor
		}
		next.Lost = max(next.Lost, lost+g.cfg.ClockSkew.Milliseconds())
	}

	// The cursor covers neither the keys that a migration brought after it was written, nor what
	// the server's predecessor evicted just before its end.
	changed := from.Server != next.Server && (g.cluster != nil || p.info.MayEvict)
	if changed || s.state().replay {
		from.Position = revocationlog.Position{}
	}

	restored := 0
	var redisErr error
	err := g.cfg.Log.Replay(ctx, head, from.Position, func(entries []revocationlog.Entry) error {
		var n int
		n, redisErr = g.replay(ctx, s, entries)
		restored += n
		return redisErr
	})
	if restored > 0 {
		g.cfg.Logger.InfoContext(ctx, "copied revocations that Redis lacked from the log in Vault", "restored", restored)
	}
	if redisErr != nil {
		s.distrust()
	}
	if err != nil {
		return err
	}

	if s.epoch.Load() != epoch { // some entries may have gone to another server
		return errCursorChanged
	}
	if err := g.writeCursor(ctx, s, p, next); err != nil {
		return err
	}
	if next.Lost > p.cursor.Lost {
		g.cfg.Logger.ErrorContext(ctx, "a Redis server lacks revocations that the full log has dropped; its earlier sessions and tokens are revoked",
			"began_before", time.UnixMilli(next.Lost).UTC(), "remedy", "find the client that fills the log with logouts")
	}
	s.update(func(state *serverState) { state.replay = state.replay && s.epoch.Load() != epoch })
	g.remember(s, p.key, next)
	return nil
}

var errNoCursor = errors.New("the primary has no cursor, and the log is full")

// mayReceiveCursor reports whether it is too early to take a missing cursor for a loss. If its slot
// has just migrated, a replica that has trusted s all along writes it again at its next sync.
func (g *Guard) mayReceiveCursor(s *server) (early bool) {
	s.update(func(state *serverState) {
		if state.missedAt.IsZero() {
			state.missedAt = g.cfg.Now()
		}
		early = g.cfg.Now().Sub(state.missedAt) < 5*syncInterval
	})
	return early
}

// awaitPrimary waits until a Redis replica, which accepts no writes, has received a cursor that
// reaches head. The replicas that use its primary may learn of head only at their next poll.
func (g *Guard) awaitPrimary(ctx context.Context, s *server, head *revocationlog.Head) error {
	const interval = 250 * time.Millisecond
	for range (revocationlog.PollInterval + 2*syncInterval) / interval {
		p, err := g.probe(ctx, s)
		if err != nil {
			return err
		}
		if !p.info.IsReplica {
			return errCursorChanged
		}
		if p.cursor.Position.Reaches(head.Position()) {
			g.remember(s, p.key, p.cursor)
			return nil
		}

		s.update(func(state *serverState) { state.tried = true })
		if !wait.Sleep(ctx, interval) {
			return ctx.Err()
		}
	}
	s.distrust()
	return errReplicaBehind
}
