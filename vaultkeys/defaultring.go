package vaultkeys

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"signet/internal/wait"
)

// A DefaultRingStore keeps what a [DefaultRing] knows across restarts. *redisstate.DefaultRing
// implements it.
type DefaultRingStore interface {
	// Load returns what was last saved. The name is empty if nothing was.
	Load(ctx context.Context) (name string, published map[string]time.Time, err error)
	// Save stores the default ring's name, and the time since which each ring has been published.
	Save(ctx context.Context, name string, published map[string]time.Time) error
}

// A DefaultRing selects the key ring for clients that name none. That is the first ring, except
// that the previous default keeps signing until replicas have published the first ring for its
// publish delay. It is safe for concurrent use.
//
// Vault cannot tell which ring signed before, or when a replica first published a key, so
// replicas record both. If the record names no configured ring, the first ring signs immediately.
// That happens in a first installation and after an exported key was replaced, where APIs may
// not accept another ring's algorithm. It also happens while the record cannot be read, because
// signing must not depend on Redis.
type DefaultRing struct {
	rings  *Rings
	store  DefaultRingStore
	record atomic.Pointer[ringRecord] // nil until Load succeeds
	outage wait.Outage
}

// A ringRecord is immutable.
type ringRecord struct {
	previous  string               // the default ring when this process started
	published map[string]time.Time // lacks a new ring until this process serves it
}

// NewDefaultRing returns a DefaultRing. Call Load before the rings are loaded, and Run afterward.
func NewDefaultRing(rings *Rings, store DefaultRingStore) *DefaultRing {
	return &DefaultRing{
		rings: rings,
		store: store,
		outage: wait.Outage{
			FailureMessage:  "failed to share the default key ring through Redis",
			RecoveryMessage: "sharing of the default key ring has recovered",
		},
	}
}

// Name returns the name of the ring that is now the default.
func (d *DefaultRing) Name() string {
	first := &d.rings.cfg.Rings[0]
	record := d.record.Load()
	if record == nil {
		return first.Name
	}

	// An HS256 ring waits too, because a replica that has not restarted rejects its tokens.
	since, published := record.published[first.Name]
	if published && !d.rings.cfg.Now().Before(since.Add(first.Policy.PublishDelay)) {
		return first.Name
	}
	return record.previous
}

// Load reads the record. It logs a failure, after which Run tries again.
func (d *DefaultRing) Load(ctx context.Context) {
	d.outage.LogChange(ctx, d.rings.cfg.Logger, d.load(ctx))
}

func (d *DefaultRing) load(ctx context.Context) error {
	rings := d.rings.cfg.Rings
	var previous string
	var stored map[string]time.Time
	if len(rings) > 1 { // otherwise there is no choice, and no reason to wait for Redis
		var err error
		if previous, stored, err = d.store.Load(ctx); err != nil {
			return err
		}
	}

	record := &ringRecord{previous: rings[0].Name, published: map[string]time.Time{}}
	canWait := slices.ContainsFunc(rings, func(r RingConfig) bool { return r.Name == previous })
	if canWait {
		record.previous = previous
	}
	for _, r := range rings {
		if !canWait {
			record.published[r.Name] = time.UnixMilli(0) // no ring is newer than another
		} else if since, ok := stored[r.Name]; ok {
			record.published[r.Name] = since
		}
	}
	d.record.Store(record)

	if name := d.Name(); name != rings[0].Name {
		d.rings.cfg.Logger.InfoContext(ctx, "the first key ring becomes the default once it has been published for publish_delay",
			"ring", rings[0].Name, "default", name)
	}
	return nil
}

// Run saves the record every RefreshInterval, in case Redis has lost it, until ctx is done.
func (d *DefaultRing) Run(ctx context.Context) error {
	for {
		d.outage.LogChange(ctx, d.rings.cfg.Logger, d.save(ctx))
		if !wait.Sleep(ctx, wait.Jitter(d.rings.cfg.RefreshInterval)) {
			return nil
		}
	}
}

// save starts the wait of each new ring, and saves the record. During a rolling restart, replicas
// that lack a ring remove it from the record, which can only lengthen the wait.
func (d *DefaultRing) save(ctx context.Context) error {
	if d.record.Load() == nil {
		if err := d.load(ctx); err != nil {
			return err
		}
	}
	if d.rings.ClockSkewed() {
		return nil
	}

	last := d.record.Load()
	next := &ringRecord{previous: last.previous, published: map[string]time.Time{}}
	now := d.rings.cfg.Now()
	for _, r := range d.rings.cfg.Rings {
		next.published[r.Name] = now
		if since, ok := last.published[r.Name]; ok && since.Before(now) {
			next.published[r.Name] = since
		}
	}
	d.record.Store(next)
	return d.store.Save(ctx, d.Name(), next.published)
}
