package redisstate

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"signet/internal/wait"
	"signet/vaultkeys/revocationlog"
)

// A repair is a replica's progress in copying the log into Redis.
type repair struct {
	due     atomic.Bool // Redis may lack any entry
	copying atomic.Bool // the reader's first pass is in progress

	// Guard.syncing guards the remaining fields.
	reader     *revocationlog.Reader
	nextSync   int64   // the sync after which new entries are copied
	failure    error   // why Redis has not accepted an entry of this pass
	restored   int     // how many entries of this pass Redis has lacked
	incomplete []Entry // those that still need RevocationKind.Complete
	outage     wait.Outage
}

// copyNext copies the next segment. A copy of the whole log ends before another begins, and continues
// after a failure, so that neither a Redis that fails often nor a dead shard holds up the rest.
func (g *Guard) copyNext(ctx context.Context) error {
	r := &g.repair
	if !r.copying.Load() && r.due.Load() {
		r.copying.Store(true)
		r.due.Store(false)
		r.reader = g.cfg.Log.NewReader()
		if r.failure == nil { // otherwise, it has been logged
			g.cfg.Logger.InfoContext(ctx, "copying the revocation log into Redis")
		}
		r.failure = nil
	}

	// Redis has nearly all new entries already, so a busy log must not keep every replica copying.
	if !r.copying.Load() && !g.cfg.Log.Synced(r.nextSync) {
		return nil
	}
	r.nextSync = g.cfg.Log.NextSync()

	entries, more, err := r.reader.Next(ctx)
	if err != nil {
		r.outage.LogChange(ctx, g.cfg.Logger, err)
		return err
	}
	if err = g.restore(ctx, g.applicable(ctx, entries)); err != nil {
		r.failure = err
		r.due.Store(true)
	}
	if more {
		return err
	}

	r.outage.LogChange(ctx, g.cfg.Logger, r.failure)
	if r.copying.Swap(false) && r.failure == nil {
		g.cfg.Logger.InfoContext(ctx, "copied the revocation log into Redis", "restored", r.restored)
	} else if r.restored > 0 {
		g.cfg.Logger.InfoContext(ctx, "copied revocations that Redis lacked from the log in Vault", "restored", r.restored)
	}
	r.restored = 0
	return err
}

// restore applies entries, and completes those that Redis lacked.
func (g *Guard) restore(ctx context.Context, entries []Entry) (firstErr error) {
	r := &g.repair
	for i, cmd := range g.apply(ctx, entries) {
		lacked, err := cmd.Bool()
		firstErr = cmp.Or(firstErr, err)
		if e := entries[i]; lacked {
			r.restored++
			g.restored.WithLabelValues(e.Kind).Inc()
			if g.kinds[e.Kind].Complete != nil {
				r.incomplete = append(r.incomplete, e)
			}
		}
	}

	for ; len(r.incomplete) > 0; r.incomplete = r.incomplete[1:] {
		e := r.incomplete[0]
		if err := g.kinds[e.Kind].Complete(ctx, e); err != nil {
			return err
		}
	}
	return firstErr
}

// applicable returns the log's entries with the deployment's prefix. It discards one that would write
// to another kind of key.
func (g *Guard) applicable(ctx context.Context, logged []Entry) (entries []Entry) {
	for _, e := range logged {
		starts := func(prefix string) bool { return strings.HasPrefix(e.Key, prefix) }
		if !slices.ContainsFunc(g.kinds[e.Kind].Keys, starts) || starts(cursorPrefix) {
			g.cfg.Log.ReportDiscarded(ctx, 1)
			continue
		}
		// An entry outlasts its key by a moment. It was not lost, and a Redis replica would reject it.
		if e.TTL > 3*time.Second+g.cfg.ClockSkew {
			e.Key = g.prefix + e.Key
			entries = append(entries, e)
		}
	}
	return entries
}
