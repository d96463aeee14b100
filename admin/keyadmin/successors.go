package keyadmin

import (
	"context"
	"slices"
	"time"
)

// A successor is a version that a revocation adds. In an emergency several operators may revoke the same keys at once.
// Each run does all of its steps, because another run may fail. But it spares the successors that other runs have just
// added: these are not suspect, and may have signed already.

// justAdded is the age up to which a successor is spared. An operator who revokes all versions once more after that
// time means the successor too.
const justAdded = 10 * time.Second

// Without the note, other runs delete the version, and add one of their own.
func (o *Operator) noteSuccessor(ctx context.Context, ring string, version int) {
	if o.cfg.OtherVault {
		return
	}
	if err := o.cfg.Revoked.MarkSuccessor(ctx, ring, version); err != nil {
		o.cfg.Logger.Warn("keys: a revocation that runs at the same time may delete the new version", "ring", ring, "version", version, "error", err)
	}
}

// A run notes its successor when Vault has answered, and others may see the version before that. So isSuccessor asks
// for up to a second.
func (o *Operator) isSuccessor(ctx context.Context, ring string, version int) bool {
	if o.cfg.OtherVault {
		return false
	}
	for pausesLeft := 2; ; pausesLeft-- {
		isNoted, err := o.cfg.Revoked.IsSuccessor(ctx, ring, version)
		if err != nil {
			return false
		}
		if isNoted || pausesLeft == 0 || o.wait(ctx) != nil {
			return isNoted
		}
	}
}

// newestSuspect returns the latest version of a ring, apart from successors that were just added.
//
// A note in Redis may be forged to save a leaked key. So Vault must confirm that the version is new, which it cannot do
// for HS256; see awaitOtherPlans.
func (o *Operator) newestSuspect(ctx context.Context, state *ringState) int {
	ring := state.Config.Name
	newest := state.Key.Latest
	for newest > 1 && state.isJustAdded(newest) && o.isSuccessor(ctx, ring, newest) {
		state.notes.add("ring %s: version %d stays, because another revocation has just made it. If it is suspect too, revoke it with --ring %s --version %d",
			ring, newest, ring, newest)
		newest--
	}
	return newest
}

func (state *ringState) isJustAdded(version int) bool {
	v := state.Listed(version)
	return v != nil && !v.Algorithm.Symmetric() && state.Now.Sub(v.CreatedAt) < justAdded
}

// planningTime is the time within which runs that began together have made their plans.
const planningTime = 2 * time.Second

// A run that plans after another has added an HS256 version must take that version for suspect. So a revocation of all
// versions leaves the others the time to plan before it changes such a ring.
func (o *Operator) awaitOtherPlans(ctx context.Context, p *RevocationPlan) {
	isSymmetric := func(r RingRevocation) bool { return r.state.Config.Algorithm.Symmetric() }
	if p.asked.meansLatest() && slices.ContainsFunc(p.Rings, isSymmetric) {
		o.cfg.Pause(ctx, planningTime) // if ctx has ended, the next request says so
	}
}
