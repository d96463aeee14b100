package keyadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"signet/internal/redisstate"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/vaultapi"
)

// ringState is a reading of a ring from Vault, with the notes about the ring in Redis, and what follows from both.
type ringState struct {
	*vaultkeys.KeyRead // its Now is Vault's clock, from the header Date: up to a second before the answer

	notes Notes

	revoked    revokedList
	fenceNoted bool // Redis has noted since when min_encryption_version has its present value
	// notedKIDs returns the kids that replicas noted, by version. It asks Redis once, at its first call.
	notedKIDs func() map[int]string
}

// Notes are what a command tells the operator besides its result, such as what could not be read. What
// replicas note in Redis has nothing to do with them.
type Notes []string

func (n *Notes) add(format string, args ...any) { n.addAll(Notes{fmt.Sprintf(format, args...)}) }

func (n *Notes) addAll(others Notes) {
	for _, text := range others {
		if !slices.Contains(*n, text) {
			*n = append(*n, text)
		}
	}
}

func (n *Notes) addUnknown(unknown string, err error) {
	if err != nil {
		n.add("%s (%v)", unknown, err)
	}
}

const (
	kidsUnknown  = "the notes of kids are not known"
	timesUnknown = "when versions were first seen is not known"
)

type revokedList struct {
	config []string
	redis  map[string]redisstate.Revocation // nil = Redis did not answer
}

func (r *revokedList) isKnown() bool { return r.redis != nil }

func (r *revokedList) has(kid string) bool {
	_, listed := r.redis[kid]
	return kid != "" && (listed || slices.Contains(r.config, kid))
}

// with returns the revoked kids together with others, sorted and each once.
func (r *revokedList) with(kids []string) []string {
	all := slices.AppendSeq(slices.Concat(kids, r.config), maps.Keys(r.redis))
	slices.Sort(all)
	return slices.Compact(all)
}

func (o *Operator) readRevoked(ctx context.Context, n *Notes) revokedList {
	r := revokedList{config: o.cfg.RevokedKIDs}
	listed, err := o.cfg.Revoked.List(ctx)
	if err != nil {
		n.add("the revoked list is not known (%v): only the configuration's revoked_kids count", err)
		return r
	}
	r.redis = map[string]redisstate.Revocation{}
	for kid, revocation := range listed {
		revocation.At = zeroIfImplausible(revocation.At, o.cfg.Now())
		isRing := func(ring vaultkeys.RingConfig) bool { return ring.Name == revocation.Ring }
		if !slices.ContainsFunc(o.cfg.Rings, isRing) { // another program may have written any text there
			revocation.Ring = ""
		}
		r.redis[kid] = revocation
	}
	return r
}

// readRing reads a ring from Vault and the notes about it from Redis, and writes new notes there: if it is
// the first to see a version or a minimum, it notes the time, as keepers do.
func (o *Operator) readRing(ctx context.Context, ring *vaultkeys.RingConfig) (*ringState, error) {
	reading, err := vaultkeys.ReadRing(ctx, o.cfg.Vault, o.paths, ring, o.cfg.Now)
	if err != nil {
		return nil, fmt.Errorf("reading ring %q: %w", ring.Name, err)
	}
	now := reading.VaultTime()
	state := &ringState{KeyRead: reading}
	for _, number := range slices.Sorted(maps.Keys(reading.Unusable)) {
		state.notes.add("%v: Signet does not use it", reading.Unusable[number])
	}
	state.revoked = o.readRevoked(ctx, &state.notes)
	failed := state.SyncShared(ctx, &o.cfg.Shared, now)
	state.fenceNoted = failed.Deactivation == nil
	state.notes.addUnknown("since when min_encryption_version stands cannot be remembered", failed.Deactivation)
	state.notes.addUnknown(timesUnknown, failed.FirstSeen)
	state.notes.addUnknown(kidsUnknown, failed.KIDs)
	if ring.Algorithm.Symmetric() {
		if err := o.computeKIDs(ctx, state, now); err != nil {
			return nil, fmt.Errorf("reading ring %q: %w", ring.Name, err)
		}
	}
	retired, err := state.RetiredAt(ctx, &o.cfg.Shared, now)
	state.notes.addUnknown(timesUnknown, err)
	state.Evaluate(now, state.revoked.has)
	retired = zeroIfImplausible(retired, now)
	if !retired.IsZero() {
		state.RetiredSince = state.notBefore(state.Key.MinLive(), retired, lifecycle.MinDecryptionVersion)
	}
	state.DeactivatedAt = func(version int) lifecycle.Estimate { return o.notedFence(ctx, state, version) }
	state.ReportedTTL = sync.OnceValue(func() time.Duration { return o.reportedTTL(ctx, state) })
	state.notedKIDs = sync.OnceValue(func() map[int]string { return o.recallKIDs(ctx, state) })
	return state, nil
}

// A time from Redis cannot be right before 2015, the year of Vault's first release, or more than a year in
// the future.
func zeroIfImplausible(t, now time.Time) time.Time {
	if t.Year() < 2015 || t.After(now.AddDate(1, 0, 0)) {
		return time.Time{}
	}
	return t
}

func (state *ringState) below(n int) []vaultkeys.KeyVersion {
	var out []vaultkeys.KeyVersion
	for _, v := range state.ListedVersions {
		if v.Version < n {
			out = append(out, v)
		}
	}
	return out
}

func (o *Operator) notedFence(ctx context.Context, state *ringState, v int) lifecycle.Estimate {
	since, ok, err := o.cfg.Shared.Deactivations.Since(ctx, state.Config.Name, v)
	since = zeroIfImplausible(since, state.Now)
	if err != nil {
		return lifecycle.Estimate{Reason: fmt.Sprintf("unknown when min_encryption_version was raised (%v)", err)}
	} else if !ok || since.IsZero() {
		return lifecycle.Estimate{Reason: "unknown when min_encryption_version was raised: Redis has no record of it"}
	}
	return lifecycle.Estimate{At: state.notBefore(v, since, lifecycle.MinEncryptionVersion)}
}

// notBefore returns the time at which a minimum rose to version v, as Redis noted it, or the
// creation time of v if that is later. A minimum cannot rise to a version that does not exist, so
// an earlier note is wrong. Whoever can write to Redis can also forge it.
//
// This limits the harm of a forged note: older versions can retire too early by at most the time from
// the creation of v to the true rise. The wait until they retire also depends on the replicas' reports of
// max_ttl in Redis. If these are forged too, the wait can be shorter by the time by which a replica's
// max_ttl exceeds the configured one. For HS256 the creation times come from Redis as well, so nothing
// limits the error there.
func (state *ringState) notBefore(v int, noted time.Time, minimum lifecycle.Minimum) time.Time {
	listed := state.Listed(v)
	if listed == nil || !noted.Before(listed.CreatedAt.Truncate(time.Second)) { // Redis has whole seconds
		return noted
	}
	state.notes.add("ring %s: Redis says that %s rose at %s, before version %d was made: its creation, %s, counts",
		state.Config.Name, minimum, clock(noted), v, clock(listed.CreatedAt))
	return listed.CreatedAt
}

func (o *Operator) reportedTTL(ctx context.Context, state *ringState) time.Duration {
	reported, err := o.cfg.Shared.MaxTTLs.Largest(ctx, state.Config.Name)
	if reported <= 0 || err != nil {
		state.notes.add("ring %s: no replica's max_ttl is known, so tokens count as living for %v", state.Config.Name, lifecycle.FallbackMaxTTL)
		return 0
	}
	return reported
}

// The versions in state already have the kids that replicas noted in Redis. A version keeps the noted kid
// only if Vault refuses to compute one.
func (o *Operator) computeKIDs(ctx context.Context, state *ringState, now time.Time) error {
	for i := range state.ListedVersions {
		v := &state.ListedVersions[i]
		v.CreatedAt = zeroIfImplausible(v.CreatedAt, now) // comes from Redis, too
		noted := v.KID
		computed, err := o.computeKID(ctx, state, v.Version)
		if err != nil {
			return fmt.Errorf("deriving the kid of version %d: %w", v.Version, err)
		}
		if computed == "" && noted == "" {
			state.notes.add("ring %s: the kid of version %d is not known: Redis does not have it, and Vault does not compute it for this token (any more)",
				state.Config.Name, v.Version)
			continue
		}
		if computed == "" {
			v.KIDFrom = vaultkeys.FromRecord
			continue
		}
		v.KID = computed
		if noted == "" && !o.cfg.OtherVault {
			err := o.cfg.Shared.KIDs.Save(ctx, state.Config.Name, v.Version, computed)
			state.notes.addUnknown("the kids of HS256 versions cannot be remembered", err)
		}
		if noted != "" && noted != computed {
			// The note is not corrected, so that a replica that starts notices the change too.
			state.notes.add("ring %s: version %d is another key than the replicas noted (kid %s): it was replaced", state.Config.Name, v.Version, noted)
		}
	}
	return nil
}

// computeKID returns "" if Vault refuses, because the version is below min_encryption_version, or because the
// operator's Vault token has no right to transit/hmac.
func (o *Operator) computeKID(ctx context.Context, state *ringState, version int) (string, error) {
	if version < state.Key.MinEncryption {
		return "", nil
	}
	kid, err := vaultkeys.SymmetricKID(ctx, &o.constants, state.Config.Name, version)
	if errors.Is(err, vaultapi.ErrPermissionDenied) || errors.Is(err, vaultapi.ErrVersionRejected) {
		return "", nil
	}
	return kid, err
}

func (o *Operator) recallKIDs(ctx context.Context, state *ringState) map[int]string {
	noted, err := o.cfg.Shared.KIDs.Load(ctx, state.Config.Name)
	state.notes.addUnknown(kidsUnknown, err)
	return noted
}
