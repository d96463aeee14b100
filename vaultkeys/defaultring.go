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
// that the previous default keeps signing until every replica has published the first ring for its
// publish delay. Name is safe for concurrent use.
//
// Vault cannot tell which ring signed before, or when a replica first published a key, so
// replicas record both. Each replica overwrites the record with its own rings, so one that lacks a
// ring keeps restarting that ring's wait.
//
// If the record names no configured ring, the first ring signs immediately. That happens in a first
// installation and after an exported key was replaced, where APIs may not accept another ring's
// algorithm.
type DefaultRing struct {
	rings  *Rings
	store  DefaultRingStore
	name   atomic.Pointer[string] // nil until the record has been read
	outage wait.Outage

	// previous signs while the first ring waits. It becomes the first ring once that has signed,
	// because APIs may then stop accepting the old algorithm.
	previous string
	// published lacks a ring whose wait has to start. It is replaced, never modified.
	published map[string]time.Time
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
	if name := d.name.Load(); name != nil {
		return *name
	}
	return d.nameWithoutRecord()
}

// nameWithoutRecord selects by the age of the keys, because signing must not depend on Redis. It
// skips a new first ring only for one with the same algorithm, because the new key may have replaced
// an exported one.
func (d *DefaultRing) nameWithoutRecord() string {
	rings, now := d.rings.cfg.Rings, d.rings.cfg.Now()
	for i, s := range d.rings.view.Load().rings {
		if s == nil || rings[i].Algorithm != rings[0].Algorithm {
			continue
		}
		v := s.signingVersion(now)
		if v == nil && i == 0 { // no other ring stands in for one that must not sign
			break
		}
		if v != nil && (v.Version > 1 || !now.Before(v.CreatedAt.Add(rings[i].Policy.PublishDelay))) {
			return rings[i].Name
		}
	}
	return rings[0].Name
}

// Load reads the record. It logs a failure, after which Run tries again.
func (d *DefaultRing) Load(ctx context.Context) {
	d.outage.LogChange(ctx, d.rings.cfg.Logger, d.load(ctx))
}

// load reads the record and selects the default. A wait ends only here, because only the record
// shows whether a replica still lacks the ring.
func (d *DefaultRing) load(ctx context.Context) error {
	rings := d.rings.cfg.Rings
	var storedName string
	var stored map[string]time.Time
	if len(rings) > 1 { // otherwise there is no choice, and no reason to wait for Redis
		var err error
		if storedName, stored, err = d.store.Load(ctx); err != nil {
			return err
		}
	}

	first, starting := &rings[0], d.previous == ""
	switch {
	case starting && slices.ContainsFunc(rings, func(r RingConfig) bool { return r.Name == storedName }):
		d.previous, d.published = storedName, stored
	case starting:
		d.previous, d.published = first.Name, map[string]time.Time{}
		for _, r := range rings {
			d.published[r.Name] = time.UnixMilli(0) // no ring is newer than another
		}
	case storedName != "": // otherwise Redis has lost the record
		d.published = stored
	}

	// An HS256 ring waits too, because a replica that has not restarted rejects its tokens.
	name := d.previous
	if since, ok := d.published[first.Name]; ok && !d.rings.cfg.Now().Before(since.Add(first.Policy.PublishDelay)) {
		name = first.Name
	}
	d.name.Store(&name)

	if starting && name != first.Name {
		d.rings.cfg.Logger.InfoContext(ctx, "the first key ring becomes the default once it has been published for publish_delay",
			"ring", first.Name, "default", name)
	}
	return nil
}

// Run reads and saves the record every RefreshInterval until ctx is done.
func (d *DefaultRing) Run(ctx context.Context) error {
	for {
		d.outage.LogChange(ctx, d.rings.cfg.Logger, d.update(ctx))
		if !wait.Sleep(ctx, wait.Jitter(d.rings.cfg.RefreshInterval)) {
			return nil
		}
	}
}

// update reads the record, starts the wait of each ring that it lacks, and saves it. Another replica's
// write in between is lost, but that replica repeats it long before a wait can end.
func (d *DefaultRing) update(ctx context.Context) error {
	if err := d.load(ctx); err != nil {
		return err
	}
	if d.rings.ClockSkewed() {
		return nil
	}

	published := map[string]time.Time{}
	now := d.rings.cfg.Now()
	for _, r := range d.rings.cfg.Rings {
		published[r.Name] = now
		if since, ok := d.published[r.Name]; ok && since.Before(now) {
			published[r.Name] = since
		}
	}
	d.previous, d.published = d.Name(), published
	return d.store.Save(ctx, d.previous, published)
}
