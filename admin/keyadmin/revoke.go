package keyadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"signet/internal/redisstate"
	"signet/signer"
	"signet/vaultkeys"
)

// ErrNotListed means that kids could not be put on the revoked list in Redis.
var ErrNotListed = errors.New("not on the revoked list")

// Outcome is the result of a revocation.
type Outcome struct {
	// Missing are the kids that could not be put on the revoked list in Redis. Replicas refuse them
	// only if they are in the configuration's revoked_kids.
	Missing []string
	// SigningVersions has the version that signs now, by ring. A ring is missing here if its revocation in Vault
	// has failed.
	SigningVersions map[string]int
	Removed         map[string][]vaultkeys.KeyVersion // by ring: the versions that Vault does not list any more
	// Remaining says what to revoke in further runs, one after the other, to finish a revocation that has failed. The
	// same suspects again could also mean the versions that this run has added.
	Remaining []Suspects
	// Skipped are the rings to which nothing was done: no other version may sign, and Vault has refused to add one. Each
	// is given as the suspects that revoke it with Force.
	Skipped []Suspects
}

// Revoke carries out the plan. It puts the kids on the revoked lists, which replicas obey within seconds. Then it
// rotates each ring, raises its minimums and trims it, until a reading shows that no suspect version is left.
//
// If no other version of a ring may sign, the ring gets a new one before its kids are barred. If Vault refuses that,
// Revoke does nothing to the ring, unless the suspects have Force: the ring would give no tokens.
//
// A step that fails does not stop the others; the error joins all failures.
func (o *Operator) Revoke(ctx context.Context, p *RevocationPlan) (*Outcome, error) {
	out := &Outcome{SigningVersions: map[string]int{}, Removed: map[string][]vaultkeys.KeyVersion{}}
	all := make([]*ringRevoker, 0, len(p.Rings))
	for i := range p.Rings {
		all = append(all, &ringRevoker{o: o, plan: p.Rings[i], revokedKIDs: p.AllKIDs, lastSeen: "the ring could not be read"})
	}
	o.awaitOtherPlans(ctx, p)
	refusals := o.ensureSuccessors(ctx, all)
	var errs []error
	var sparedKIDs []string
	var rings []*ringRevoker // those that are not spared
	for i, r := range all {
		refusal := refusals[i]
		if refusal != nil && !p.asked.Force && p.bars(&r.plan) {
			errs = append(errs, fmt.Errorf("ring %q: nothing was done to it, and its key still signs: %w", r.plan.Ring, refusal))
			sparedKIDs = append(sparedKIDs, r.plan.kids()...)
			spared := r.plan.suspects(r.plan.UpTo, p.asked.All)
			spared.Force = true
			out.Skipped = append(out.Skipped, spared)
			continue
		}
		if refusal != nil {
			o.cfg.Logger.Warn("keys: a ring is left without a version that may sign", "ring", r.plan.Ring, "error", refusal)
		}
		rings = append(rings, r)
	}
	isSpared := func(kid string) bool { return slices.Contains(sparedKIDs, kid) }

	if o.cfg.RevokeAtOtherSites != nil { // a failure at another site does not end the revocation, which is urgent
		errs = append(errs, o.cfg.RevokeAtOtherSites(ctx, slices.DeleteFunc(slices.Clone(p.AllKIDs), isSpared)))
	}
	kids := slices.DeleteFunc(slices.Clone(p.KIDs), func(k RevokedKID) bool { return isSpared(k.KID) })
	missing, _ := o.addToRevokedList(ctx, kids) // the second try, after Vault's steps, reports the error
	for _, r := range rings {
		if err := r.revoke(ctx, out); err != nil {
			errs = append(errs, fmt.Errorf("ring %q: %w", r.plan.Ring, err))
		}
	}
	missing, err := o.addToRevokedList(ctx, missing) // Redis may answer again by now
	for _, k := range missing {
		out.Missing = append(out.Missing, k.KID)
	}
	if err != nil {
		errs = append(errs, fmt.Errorf("%w: %w", ErrNotListed, err))
	}
	err = errors.Join(append(errs, p.Incomplete)...)
	if err != nil {
		out.Remaining = o.left(p, out)
	}
	return out, err
}

// If the plan puts no kid of the ring on the revoked list, an earlier run has done so.
func (p *RevocationPlan) bars(ring *RingRevocation) bool {
	kids := ring.kids()
	return slices.ContainsFunc(p.KIDs, func(k RevokedKID) bool { return slices.Contains(kids, k.KID) })
}

func (r *RingRevocation) kids() (kids []string) {
	for _, v := range r.SuspectVersions {
		if v.KID != "" {
			kids = append(kids, v.KID)
		}
	}
	return kids
}

func (o *Operator) left(p *RevocationPlan, out *Outcome) (left []Suspects) {
	missing := slices.Clone(out.Missing) // without the kids that have a place in left
	isPlanned := map[string]bool{}
	for i := range p.Rings {
		ring := &p.Rings[i]
		isPlanned[ring.Ring] = true
		if _, isDone := out.SigningVersions[ring.Ring]; !isDone {
			left = append(left, ring.suspects(ring.UpTo, p.asked.All))
		}
		var kids []string
		for _, v := range ring.SuspectVersions {
			if !signer.IsKID(v.KID) { // the next run may find the kid in Redis
				left = append(left, ring.suspects(v.Version, false))
				continue
			}
			if at := slices.Index(missing, v.KID); at >= 0 {
				kids = append(kids, v.KID)
				missing = slices.Delete(missing, at, at+1)
			}
		}
		if len(kids) > 0 {
			left = append(left, Suspects{KIDs: kids, Rotate: ring.Above > 0, Above: ring.Above})
		}
	}
	asksAllRings := p.asked.All && p.asked.Ring == ""
	for i := range o.cfg.Rings {
		name := o.cfg.Rings[i].Name
		if asksAllRings && !isPlanned[name] { // the ring could not be read, and nothing was done to it
			left = append(left, Suspects{Ring: name, All: true, Rotate: p.asked.Rotate})
		}
	}
	if len(p.asked.KIDs) > 0 && p.Incomplete != nil { // a ring that could not be read may have them
		return append(left, Suspects{KIDs: p.asked.KIDs, Rotate: p.asked.Rotate})
	}
	if len(p.asked.KIDs) > 0 && len(missing) > 0 { // no ring has them
		left = append(left, Suspects{KIDs: missing})
	}
	if len(left) > 0 {
		return left
	}
	// Only another site has failed. Each run puts the whole revoked list on the others', so one ring is enough.
	if len(p.asked.KIDs) > 0 {
		return []Suspects{p.asked}
	}
	return []Suspects{p.Rings[0].suspects(p.Rings[0].UpTo, p.asked.All)}
}

// suspects returns suspects that mean a version of the ring, or with all also those before it. If this run demands
// a new version, the next one accepts that which this run has added.
func (r *RingRevocation) suspects(version int, all bool) Suspects {
	return Suspects{Ring: r.Ring, Version: version, All: all, Rotate: r.Above > 0, Above: r.Above}
}

func (o *Operator) addToRevokedList(ctx context.Context, kids []RevokedKID) (missing []RevokedKID, err error) {
	for _, k := range kids {
		record := redisstate.Revocation{Ring: k.Ring, Version: k.Version, At: k.At.Time}
		if revokeErr := o.cfg.Revoked.Revoke(ctx, k.KID, record); revokeErr != nil {
			missing = append(missing, k)
			err = revokeErr
			continue
		}
		o.reportWritten(Step{Path: "revoked list", Data: k.KID})
	}
	return missing, err
}
