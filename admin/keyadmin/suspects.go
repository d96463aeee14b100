package keyadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"signet/signer"
	"signet/vaultkeys"
)

// Suspects says which keys a revocation is for: a version of a ring, a kid, or all
// versions.
type Suspects struct {
	// Ring and Version name one version. Ring may be empty if there is only one ring.
	Ring    string
	Version int
	KIDs    []string // name keys, whatever rings have them
	// All means every version that exists, of the ring or of all rings, except those that another revocation has
	// just added. Together with Version it means every version up to that one.
	All bool
	// Rotate demands that a new version signs next, even if the ring has a version that is ready to sign
	// and not suspect. A version is new if its number is higher than Above. If Above is 0, the number must
	// be higher than that of the latest version.
	Rotate bool
	// Above is for a second run of a command with Rotate. It is the latest version that the ring had
	// before the first run. So the second run signs with the version that the first run added,
	// instead of adding another.
	Above int
	// Force bars a kid even if Vault refuses to add a version in its place. Then no version of the ring may sign.
	Force bool
}

// meansLatest reports whether the suspects are all versions, without a number that limits them.
func (s Suspects) meansLatest() bool { return s.All && s.Version == 0 }

func (s Suspects) check() error {
	isAboveWithoutRotate := s.Above != 0 && !s.Rotate
	switch {
	case s.Version < 0:
		return fmt.Errorf("%w: version %d", ErrInvalidArgument, s.Version)
	case s.Above < 0 || isAboveWithoutRotate:
		return fmt.Errorf("%w: --above is a version, and for --rotate", ErrInvalidArgument)
	case s.Above > 0 && s.All && s.Ring == "":
		return fmt.Errorf("%w: --above is of one ring, name it", ErrInvalidArgument)
	case len(s.KIDs) > 0 && (s.All || s.Ring != "" || s.Version != 0):
		return fmt.Errorf("%w: --kid stands alone", ErrInvalidArgument)
	case len(s.KIDs) == 0 && !s.All && s.Version == 0:
		return fmt.Errorf("%w: say what: --kid KID, or --ring RING --version N, or --all", ErrInvalidArgument)
	}
	for _, kid := range s.KIDs {
		if !signer.IsKID(kid) { // no kid ever leaves the revoked list, so a typing error must not get there
			return fmt.Errorf("%w: %q is no kid of Signet's, which has 43 characters of base64url, the last one of AEIMQUYcgkosw048; to revoke a key of keys.former, remove it from that file and restart the replicas", ErrInvalidArgument, kid)
		}
	}
	return nil
}

// findSuspects begins the plan of each ring that has suspect versions: it sets SuspectVersions and UpTo.
//
// A revocation is urgent. So if some rings cannot be read, findSuspects returns the suspect versions of the
// other rings, together with an error that joins the reasons. The result is empty without an error if the
// operator named a kid that no ring has.
func (o *Operator) findSuspects(ctx context.Context, s Suspects) ([]RingRevocation, error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	states := map[string]*ringState{} // by the ring's name; nil = the ring could not be read
	var readErr error
	namesOneRing := len(s.KIDs) == 0 && (s.Ring != "" || s.Version != 0) // a kid may be in any ring
	if namesOneRing {
		ring, err := o.ring(s.Ring)
		if err != nil {
			return nil, err
		}
		states[ring.Name], readErr = o.readRing(ctx, ring)
	} else {
		readErr = o.readRemaining(ctx, states)
	}
	var found []RingRevocation
	for i := range o.cfg.Rings {
		state := states[o.cfg.Rings[i].Name]
		if state == nil {
			continue
		}
		ring, err := o.findInRing(ctx, state, s)
		if err != nil {
			return nil, err
		}
		found = append(found, ring)
	}
	for i := range found {
		readErr = errors.Join(readErr, o.dropUnprovenKIDs(ctx, &found[i], states, s))
		if len(s.KIDs) > 0 {
			found[i].UpTo = highest(found[i].SuspectVersions)
		}
	}
	hasNoSuspect := func(ring RingRevocation) bool { return ring.UpTo == 0 }
	return slices.DeleteFunc(found, hasNoSuspect), readErr
}

// If the operator named kids, UpTo stays 0: it depends on which of them are proven.
func (o *Operator) findInRing(ctx context.Context, state *ringState, s Suspects) (RingRevocation, error) {
	ring := RingRevocation{Ring: state.Config.Name, UpTo: s.Version, state: state}
	switch {
	case len(s.KIDs) > 0:
		for _, kid := range s.KIDs {
			ring.SuspectVersions = append(ring.SuspectVersions, state.byKID(kid)...)
		}
	case s.Version > state.Key.Latest:
		return ring, fmt.Errorf("%w: ring %q has no version %d, its latest is %d", ErrInvalidArgument, ring.Ring, s.Version, state.Key.Latest)
	case s.Above > state.Key.Latest:
		return ring, fmt.Errorf("%w: ring %q has no version %d, its latest is %d", ErrInvalidArgument, ring.Ring, s.Above, state.Key.Latest)
	case s.All:
		if s.meansLatest() {
			ring.UpTo = o.newestSuspect(ctx, state)
		}
		ring.SuspectVersions = state.below(ring.UpTo + 1)
	default:
		ring.SuspectVersions = state.byNumber(s.Version)
	}
	return ring, nil
}

// If Vault does not list the version any more, the kid comes from the replicas' notes or from an earlier
// revocation. If these two differ, Vault has used the number for two keys, one after the other. byNumber then
// returns both, because both are suspect.
func (state *ringState) byNumber(number int) []vaultkeys.KeyVersion {
	if listed := state.Listed(number); listed != nil {
		return []vaultkeys.KeyVersion{*listed}
	}
	noted := unlistedVersion(state, number, state.notedKIDs()[number], vaultkeys.FromRecord)
	var out []vaultkeys.KeyVersion
	if noted.KID != "" {
		out = append(out, noted)
	}
	for _, kid := range slices.Sorted(maps.Keys(state.revoked.redis)) {
		revocation := state.revoked.redis[kid]
		if revocation.Ring == state.Config.Name && revocation.Version == number && kid != noted.KID {
			out = append(out, unlistedVersion(state, number, kid, vaultkeys.FromRevocation))
		}
	}
	if len(out) == 0 {
		return []vaultkeys.KeyVersion{noted} // without a kid, because nobody knows it
	}
	return out
}

func unlistedVersion(state *ringState, number int, kid string, source vaultkeys.Source) vaultkeys.KeyVersion {
	return vaultkeys.KeyVersion{Key: signer.Key{Ring: state.Config.Name, Version: number, KID: kid}, KIDFrom: source}
}

// If Vault lists no version with the kid, it may belong to a retired version. So byKID also looks for it in
// the earlier revocations and the replicas' notes.
func (state *ringState) byKID(kid string) []vaultkeys.KeyVersion {
	var out []vaultkeys.KeyVersion
	for _, v := range state.ListedVersions {
		if v.KID == kid {
			out = append(out, v)
		}
	}
	if len(out) > 0 {
		return out
	}
	if r, ok := state.revoked.redis[kid]; ok && r.Ring == state.Config.Name && state.Key.IsRetired(r.Version) {
		return []vaultkeys.KeyVersion{unlistedVersion(state, r.Version, kid, vaultkeys.FromRevocation)}
	}
	for n, noted := range state.notedKIDs() {
		if noted == kid && state.Key.IsRetired(n) {
			return []vaultkeys.KeyVersion{unlistedVersion(state, n, kid, vaultkeys.FromRecord)}
		}
	}
	return nil
}

// dropUnprovenKIDs removes kids that come only from Redis and may belong to another key. Whoever can
// write to Redis could put the kid of a good key there, and a kid is never removed from the revoked
// list. So a kid is dropped if another version has it too, or if a ring that could have it cannot
// be read. The version then stays suspect without a kid. But if the operator named kids, nothing else
// makes the version suspect, and dropUnprovenKIDs removes the version as well.
func (o *Operator) dropUnprovenKIDs(ctx context.Context, ring *RingRevocation, states map[string]*ringState, s Suspects) error {
	var errs []error
	var kept []vaultkeys.KeyVersion
	for _, v := range ring.SuspectVersions {
		if v.KIDFrom == vaultkeys.FromRecord && v.KID != "" {
			err := o.readRemaining(ctx, states) // to compare the kid with those of all rings
			errs = append(errs, err)
		}
		needsProof := v.KIDFrom != vaultkeys.FromVault && v.KID != ""
		if needsProof && !ring.state.provesKID(&v, states, s) {
			if len(s.KIDs) > 0 {
				continue // only this kid made the version suspect
			}
			v.KID = ""
		}
		kept = append(kept, v)
	}
	ring.SuspectVersions = kept
	return errors.Join(errs...)
}

func highest(versions []vaultkeys.KeyVersion) (n int) {
	for _, v := range versions {
		n = max(n, v.Version)
	}
	return n
}

func (o *Operator) readRemaining(ctx context.Context, states map[string]*ringState) error {
	var errs []error
	for i := range o.cfg.Rings {
		ring := &o.cfg.Rings[i]
		if _, done := states[ring.Name]; done {
			continue
		}
		state, err := o.readRing(ctx, ring)
		states[ring.Name] = state
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (s *Suspects) covers(ring string, version int) bool {
	isRing := s.Ring == "" || s.Ring == ring
	isUpTo := s.Version == 0 || version <= s.Version
	return s.All && isRing && isUpTo
}

// provesKID reports whether a kid that comes only from Redis may be revoked, because no other key can have
// it.
func (state *ringState) provesKID(v *vaultkeys.KeyVersion, states map[string]*ringState, asked Suspects) bool {
	ring := state.Config.Name
	if v.KIDFrom == vaultkeys.FromRevocation {
		states = nil // the kid is on the revoked list already, so it is not compared with other keys
	}
	for name, compared := range states {
		if compared == nil {
			state.notes.add("ring %s: kid %s of version %d is from %s, not from Vault, and could be of ring %s, which cannot be read: it is not acted on",
				ring, v.KID, v.Version, v.KIDFrom, name)
			return false
		}
		for _, other := range compared.ListedVersions {
			if other.KID != v.KID {
				continue
			}
			isSameVersion := name == ring && other.Version == v.Version
			// Two suspect versions may have the same forged note. Then their kid kills no good key.
			isSuspectToo := other.KIDFrom == vaultkeys.FromRecord && asked.covers(name, other.Version)
			if isSameVersion || isSuspectToo {
				continue
			}
			state.notes.add("ring %s: kid %s of version %d is from %s, not from Vault, and is also that of version %d of ring %s: REFUSED, for it may have been written there to kill that one; "+
				"if the kid is compromised, name it with --kid", ring, v.KID, v.Version, v.KIDFrom, other.Version, name)
			return false
		}
	}
	state.notes.add("ring %s: kid %s of version %d is from %s, not from Vault", ring, v.KID, v.Version, v.KIDFrom)
	return true
}
