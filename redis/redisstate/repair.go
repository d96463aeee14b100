package redisstate

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"signet/internal/wait"
	"signet/vaultkeys/revocationlog"
)

// A repair is a replica's progress in copying the log into Redis.
type repair struct {
	due     atomic.Bool // Redis may lack any entry
	copying atomic.Bool // the reader's first pass is in progress

	// Guard.syncing guards the remaining fields.
	reader   *revocationlog.Reader
	batch    []Entry // what Redis has not accepted yet
	more     bool    // the reader's pass continues after the batch
	restored int     // how many entries Redis has lacked since that was last logged
	outage   wait.Outage
}

// copyNext copies the next segment. A copy of the whole log ends before another begins, because a
// Redis that fails often would otherwise never receive the last segments.
func (g *Guard) copyNext(ctx context.Context) error {
	r := &g.repair
	if !r.copying.Load() && r.due.Load() {
		r.copying.Store(true)
		r.due.Store(false)
		r.reader, r.batch = g.cfg.Log.NewReader(), nil
		g.cfg.Logger.InfoContext(ctx, "copying the revocation log into Redis")
	}

	err := g.copyBatch(ctx)
	r.outage.LogChange(ctx, g.cfg.Logger, err)
	if err != nil || r.more {
		return err
	}

	switch {
	case r.copying.Swap(false):
		g.cfg.Logger.InfoContext(ctx, "copied the revocation log into Redis", "restored", r.restored)
	case r.restored > 0:
		g.cfg.Logger.InfoContext(ctx, "copied revocations that Redis lacked from the log in Vault", "restored", r.restored)
	}
	r.restored = 0
	return nil
}

// copyBatch applies a segment's entries, and keeps those that fail for the next call.
func (g *Guard) copyBatch(ctx context.Context) (err error) {
	r := &g.repair
	if len(r.batch) == 0 {
		var logged []Entry
		if logged, r.more, err = r.reader.Next(ctx); err != nil {
			return err
		}
		r.batch = g.applicable(ctx, logged)
	}

	var failed []Entry
	for i, cmd := range g.apply(ctx, r.batch) {
		e := r.batch[i]
		lacked, applyErr := cmd.Bool()
		if applyErr != nil {
			failed, err = append(failed, e), cmp.Or(err, applyErr)
		}
		if !lacked {
			continue
		}

		r.restored++
		g.restored.WithLabelValues(e.Kind).Inc()
		if complete := g.kinds[e.Kind].Complete; complete != nil {
			err = cmp.Or(err, complete(ctx, e))
		}
	}
	r.batch = failed
	return err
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
		e.Key = g.prefix + e.Key
		entries = append(entries, e)
	}
	return entries
}
