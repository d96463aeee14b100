package vaultkeys

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"signet/internal/waiting"
	"signet/signer"
	"signet/vaultkeys/transit"
)

const alarmProfileKey = "jwt_key_unusable"

// ProfileKeys knows the keys of profiles. A profile describes a JWT by which a client authenticates at
// another server, and names the transit key and version that sign it.
//
// These keys belong to no ring: Signet neither publishes nor rotates them. If a profile's key is missing
// or unfit, only this profile cannot sign, until a later read finds the key in order.
//
// ProfileKeys implements signer.SigningKeys, whose methods here take the name of a profile.
type ProfileKeys struct {
	rings   *Rings
	readers map[string]*profileReader
}

type profileReader struct {
	signer.Profile

	reads  *transit.SharedReader
	last   atomic.Pointer[profileReading]
	outage waiting.Outage
}

type profileReading struct {
	key signer.Key
	err error
	// failingSince is when the first of the failed reads in a row ended; zero = the last read
	// succeeded, or there was none.
	failingSince time.Time
}

// NewProfileKeys returns the keys of some profiles. The keys are not read yet: call Run.
func NewProfileKeys(rings *Rings, profiles []signer.Profile) *ProfileKeys {
	p := &ProfileKeys{rings: rings, readers: map[string]*profileReader{}}
	for _, profile := range profiles {
		r := &profileReader{Profile: profile, outage: waiting.Outage{
			Begins: profileKeyText.Problem, Ends: "JWTs of a profile can be signed", Severe: true,
		}}
		r.last.Store(&profileReading{err: fmt.Errorf("%w: key %q was not read yet", signer.ErrUnavailable, profile.Key)})
		r.reads = transit.NewSharedReader(time.Now, func(ctx context.Context) error { return p.read(ctx, r) })
		p.readers[profile.Name] = r
		// The series begins with 0, as in newRingMetrics. The label ring has the key's name, because the key has no
		// ring.
		rings.metrics.alarms.WithLabelValues(profile.Key, alarmProfileKey)
	}
	return p
}

// Run reads every key once. After that, it reads the keys that cannot sign again each interval, until
// ctx ends.
func (p *ProfileKeys) Run(ctx context.Context, interval time.Duration) error {
	for {
		for _, r := range p.readers {
			if r.last.Load().err != nil {
				_ = r.reads.Join(ctx) // read logs its error
			}
		}
		if !waiting.Pause(ctx, waiting.Jitter(interval)) {
			return nil
		}
	}
}

// SigningKey returns the key version that signs a profile's JWTs. It fails while the local clock differs
// from Vault's, because the other server might refuse a JWT with wrong dates.
func (p *ProfileKeys) SigningKey(profile string) (signer.Key, error) {
	if err := p.rings.checkClock(); err != nil {
		return signer.Key{}, err
	}
	last := p.readers[profile].last.Load()
	return last.key, last.err
}

// Refresh reads a profile's key again, as [Rings.Refresh] does a ring. If the local clock may be wrong, Refresh also reads the rings,
// because their reads compare the clock with Vault's.
func (p *ProfileKeys) Refresh(ctx context.Context, profile string) error {
	if p.rings.ClockSkewed() {
		if err := p.rings.Load(ctx); err != nil {
			return err
		}
	}
	return p.readers[profile].reads.Fresh(ctx)
}

func (p *ProfileKeys) read(ctx context.Context, r *profileReader) error {
	key, err := p.find(ctx, &r.Profile)
	log := p.rings.cfg.Logger.With("profile", r.Name, "key", r.Key, "version", r.Version)
	var failingSince time.Time
	if err != nil {
		err = fmt.Errorf("%w: %w", signer.ErrUnavailable, err)
		failingSince = cmp.Or(r.last.Load().failingSince, time.Now())
		log = log.With("alarm", alarmProfileKey)
		p.rings.metrics.alarms.WithLabelValues(r.Key, alarmProfileKey).Inc()
	}
	r.outage.LogCause(log, err, fmt.Sprint(err))
	r.last.Store(&profileReading{key: key, err: err, failingSince: failingSince})
	return err
}

func (p *ProfileKeys) find(ctx context.Context, profile *signer.Profile) (signer.Key, error) {
	key := &RingConfig{Name: profile.Key, Algorithm: profile.Algorithm, RSABits: profile.RSABits}
	reading, err := ReadRing(ctx, p.rings.cfg.Vault, transit.Paths{Mount: p.rings.cfg.Mount}, key, time.Now)
	if err != nil {
		return signer.Key{}, err
	}
	if err := reading.Validate(); err != nil {
		return signer.Key{}, err
	}
	if v := reading.Listed(profile.Version); v != nil {
		return v.Key, nil
	}
	if reason := reading.Unusable[profile.Version]; reason != nil {
		return signer.Key{}, reason
	}
	return signer.Key{}, fmt.Errorf("key %q has no version %d: make or import it, or name another in jwts", profile.Key, profile.Version)
}

// Alarms returns an alarm for each profile whose key was read and cannot sign.
func (p *ProfileKeys) Alarms() (all []Alarm) {
	for _, r := range p.readers {
		last := r.last.Load()
		if !last.failingSince.IsZero() {
			all = append(all, Alarm{Ring: r.Key, Kind: alarmProfileKey, Version: r.Version, Since: last.failingSince})
		}
	}
	return all
}
