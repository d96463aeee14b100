package keyadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// RevocationPlan is the plan of a revocation, for all rings. The suspect versions are those that the operator wants
// to revoke; see [Suspects].
type RevocationPlan struct {
	KIDs    []RevokedKID // the kids to add to the revoked list in Redis
	Rings   []RingRevocation
	AllKIDs []string // the whole revoked list as it will be, for the configuration
	Notes   Notes
	// Incomplete says what the plan leaves out: rings that could not be read, and suspect versions whose
	// kids are not known. [Operator.Revoke] returns it together with its own errors. nil = the plan is
	// complete.
	Incomplete error
	Unlisted   []string // the kids that the operator named, and that no ring has, as far as the rings could be read
	// SkippedKIDs are kids that the operator named, and that stay as they are: Vault refuses to tell whether another
	// version may sign in their place.
	SkippedKIDs []string

	suspectKIDs []string // the kids of all suspect versions, also those that are on the revoked list already
	asked       Suspects
}

// RingRevocation is the plan of a revocation for one ring.
type RingRevocation struct {
	Ring            string
	SuspectVersions []vaultkeys.KeyVersion // the suspect versions; a kid that is not known is empty
	// UpTo is the highest suspect version. All older versions are deleted together with it, because Vault
	// can only delete everything below a number.
	UpTo     int
	Affected []AffectedVersion // the listed versions that are deleted; the tokens that they signed become invalid
	// Next is the version that will sign, as far as is known when the plan is made. Early is set if
	// its publish_delay is not over by then, so that some verifiers do not know it yet.
	Next  int
	Early bool
	// NeedsVersion says that no other version may sign, so Vault must add one before the kids are barred.
	NeedsVersion bool
	Steps        []Step
	// Next must be newer than all suspect versions, and newer than the version Above; 0 = no such version.
	Above int

	state *ringState // the reading from which the plan was made
}

// AffectedVersion is a version that a revocation deletes.
type AffectedVersion struct {
	vaultkeys.KeyVersion
	State   lifecycle.State
	Suspect bool // false if it is deleted only because it is older than a suspect one
}

// PlanRevoke makes the plan of a revocation. After an interrupted revocation, the plan has only the
// steps that are left.
func (o *Operator) PlanRevoke(ctx context.Context, s Suspects) (*RevocationPlan, error) {
	found, err := o.findSuspects(ctx, s)
	// If only some rings could be read, those are revoked. A kid can be put on the revoked list even if
	// no ring could be read.
	canRevokeSome := len(found) > 0 || len(s.KIDs) > 0
	if err != nil && (errors.Is(err, ErrInvalidArgument) || !canRevokeSome) {
		return nil, err
	}
	p := &RevocationPlan{Rings: found, Incomplete: err, asked: s}
	if err != nil {
		p.Notes.add("not every ring could be read, so nothing is done to it: %v", err)
	}
	r := o.readRevoked(ctx, &p.Notes)
	for i := range p.Rings {
		o.planRing(p, &p.Rings[i], &r)
	}
	for _, kid := range s.KIDs {
		if slices.Contains(p.suspectKIDs, kid) {
			continue
		}
		if isDenied(err) && !s.Force {
			p.SkippedKIDs = append(p.SkippedKIDs, kid)
			p.Incomplete = errors.Join(p.Incomplete, fmt.Errorf("nothing was done to kid %s, which may be the only one that signs: "+
				"with --force it is barred all the same, and then its ring gives no tokens until it has another version", kid))
			continue
		}
		p.addKID(RevokedKID{KID: kid, At: Timestamp{o.cfg.Now().Round(0)}}, &r)
		p.Unlisted = append(p.Unlisted, kid)
		if err != nil {
			p.Notes.add("no ring that could be read lists kid %s. If it is the one that signs, its ring gives no tokens until a further run has made another version: "+
				"replicas may reach Vault although this command does not", kid)
			continue
		}
		p.Notes.add("no ring of the configuration lists kid %s: if you expected one, compare it with `signet keys list`. On the list it stays dead if a backup brings it back. "+
			"If it is that of a retired version that is not trimmed yet, name the ring and the version to delete it", kid)
	}
	p.AllKIDs = r.with(p.suspectKIDs)
	return p, nil
}

// isDenied reports whether a ring could not be read because Vault refuses the token, or there is none. The replicas have
// a login of their own.
func isDenied(err error) bool {
	kinds := []error{ErrNoToken, vaultapi.ErrPermissionDenied, vaultapi.ErrTokenInvalid, vaultapi.ErrLoginRejected}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// MissingPermissions returns the paths to which the plan writes and the token's policies allow no writes. If the token may
// not ask for its rights, the error says so.
func (o *Operator) MissingPermissions(ctx context.Context, p *RevocationPlan) (paths []string, err error) {
	for i := range p.Rings {
		for _, step := range p.Rings[i].Steps {
			paths = append(paths, step.Path)
		}
	}
	capabilities, err := transit.Capabilities(ctx, o.cfg.Vault, paths)
	if err != nil {
		return nil, err
	}
	mayWrite := func(path string) bool {
		return slices.Contains(capabilities[path], "update") || slices.Contains(capabilities[path], "root")
	}
	return slices.DeleteFunc(paths, mayWrite), nil
}

// planRing completes the plan of a ring whose suspect versions are known.
func (o *Operator) planRing(p *RevocationPlan, ring *RingRevocation, r *revokedList) {
	p.Notes.addAll(ring.state.notes)
	for _, v := range ring.SuspectVersions {
		if v.KID != "" {
			p.addKID(RevokedKID{KID: v.KID, Ring: ring.Ring, Version: v.Version, At: Timestamp{ring.state.Now}}, r)
			continue
		}
		p.Notes.add("ring %s: the kid of version %d is not known, so it cannot go on the revoked list: only Vault's own steps kill it",
			ring.Ring, v.Version)
		if !r.isKnown() { // Redis may know the kid once it answers again, so the revocation must be repeated then
			p.Incomplete = errors.Join(p.Incomplete, fmt.Errorf("ring %q: %w: the kid of version %d is not known",
				ring.Ring, ErrNotListed, v.Version))
		}
	}
	ring.Above = p.above(ring, r)
	o.addSteps(ring, r.with(p.suspectKIDs))
	if ring.NeedsVersion && p.asked.Force {
		p.Notes.add("ring %s: with --force its key is barred even if Vault refuses to make version %d. Then the ring gives no tokens until it has another version", ring.Ring, ring.Next)
	}
}

func (p *RevocationPlan) above(ring *RingRevocation, r *revokedList) int {
	state := ring.state
	latest := state.Key.Latest
	if p.asked.Above > 0 {
		// The operator has said which versions are new enough, so this comes first. Otherwise a second run
		// without Redis would add a version although the first run has added one.
		//
		// A number above the latest version would make the revocation rotate again and again. findInRing
		// refuses such a number, but not if the operator names a kid instead of a ring.
		return min(p.asked.Above, latest)
	}
	if !r.isKnown() {
		// If a listed version is deleted, it may be the one that signs. Then another version must sign next,
		// and any of the existing ones may be on the revoked list.
		minimum, _ := ring.newMinimum(state, r.with(p.suspectKIDs)) // ring.Above is still 0
		if minimum > state.Key.MinLive() {
			p.Notes.add("ring %s: a new version signs next, because without the revoked list a published one may be on it", ring.Ring)
			return latest
		}
	}
	if p.asked.Rotate && p.asked.meansLatest() {
		return ring.UpTo // the versions above it are new: another revocation has just added them
	}
	if p.asked.Rotate {
		return latest
	}
	return 0
}

func (p *RevocationPlan) addKID(k RevokedKID, r *revokedList) {
	if slices.Contains(p.suspectKIDs, k.KID) {
		return
	}
	p.suspectKIDs = append(p.suspectKIDs, k.KID)
	if _, listed := r.redis[k.KID]; !listed {
		p.KIDs = append(p.KIDs, k)
	}
}

func (o *Operator) addSteps(r *RingRevocation, revokedKIDs []string) {
	state := r.state
	minimum, isSuspectLeft := r.newMinimum(state, revokedKIDs)
	if !isSuspectLeft {
		return
	}
	r.Steps = o.revocationSteps(state, minimum)
	r.Next = state.signingFrom(minimum)
	r.NeedsVersion = r.needsVersion(state, revokedKIDs)
	activation, listed := state.Activation(r.Next)
	r.Early = !state.Config.Algorithm.Symmetric() && (!listed || activation.After(state.Now))
	for _, v := range state.below(minimum) {
		isSuspect := slices.ContainsFunc(r.SuspectVersions, func(suspect vaultkeys.KeyVersion) bool { return suspect.Version == v.Version })
		r.Affected = append(r.Affected, AffectedVersion{KeyVersion: v, State: state.versionState(&v), Suspect: isSuspect})
	}
}

// newMinimum returns the version to which the ring's minimums must rise, so that all older versions can
// be deleted. This is the lowest listed version that is newer than r.Above and than every revoked
// version. If Vault lists no such version, newMinimum returns the number that the next rotation will
// give to a new version: one above the latest.
//
// isSuspectLeft is false if Vault has deleted all suspect and revoked versions, so that nothing is
// left to do. revokedKIDs are the revoked kids that the caller knows. They count in addition to the
// revoked list in state, which lacks the kids in Redis if Redis did not answer.
func (r *RingRevocation) newMinimum(state *ringState, revokedKIDs []string) (minimum int, isSuspectLeft bool) {
	highestRevoked := r.UpTo
	isSuspectLeft = r.UpTo >= state.Key.MinStored()
	for _, v := range state.ListedVersions {
		isKnownRevoked := v.KID != "" && slices.Contains(revokedKIDs, v.KID)
		if isKnownRevoked || state.revoked.has(v.KID) {
			highestRevoked = max(highestRevoked, v.Version)
			isSuspectLeft = true
		}
	}
	for _, v := range state.ListedVersions {
		if v.Version > max(highestRevoked, r.Above) {
			return v.Version, isSuspectLeft
		}
	}
	return state.Key.Latest + 1, isSuspectLeft
}

// needsVersion reports whether no version of the ring may sign once the kids are barred. Versions that are older than a
// suspect one may sign until they are deleted with it. But if Redis does not answer, they may be revoked too.
func (r *RingRevocation) needsVersion(state *ringState, revokedKIDs []string) bool {
	minimum, isSuspectLeft := r.newMinimum(state, revokedKIDs)
	hasNewer := minimum <= state.Key.Latest
	if !isSuspectLeft || hasNewer {
		return false
	}
	afterwards := *state.KeyRead
	afterwards.Evaluate(state.Now, func(kid string) bool { return state.revoked.has(kid) || slices.Contains(revokedKIDs, kid) })
	return !state.revoked.isKnown() || afterwards.SigningVersion() == 0
}

// signingFrom returns the version that will sign after min_encryption_version has risen to v. It
// returns v if that version does not exist yet.
func (state *ringState) signingFrom(v int) int {
	raised := state.RingState
	raised.MinEncryption = max(raised.MinEncryption, v)
	return cmp.Or(raised.SigningVersion(), v)
}

func (o *Operator) revocationSteps(state *ringState, minimum int) (steps []Step) {
	ring := state.Config.Name
	if minimum > state.Key.Latest {
		steps = append(steps, vaultStep(o.paths.Rotate(ring), map[string]string{}, fmt.Sprintf("makes version %d", minimum)))
	}
	if raise := minimums(state, minimum); len(raise) > 0 {
		means := fmt.Sprintf("nothing below version %d signs or verifies any more: live tokens of what is below die", minimum)
		steps = append(steps, vaultStep(o.paths.KeyConfig(ring), raise, means))
	}
	trim := map[string]string{"min_available_version": strconv.Itoa(minimum)}
	return append(steps, vaultStep(o.paths.Trim(ring), trim, fmt.Sprintf("everything below version %d is deleted for good", minimum)))
}

// One request sets both minimums, so that there is no moment at which only one of them has risen.
func minimums(state *ringState, v int) map[string]string {
	to := map[string]string{}
	if state.Key.MinEncryption < v {
		to["min_encryption_version"] = strconv.Itoa(v)
	}
	if state.Key.MinDecryption < v {
		to["min_decryption_version"] = strconv.Itoa(v)
	}
	return to
}
