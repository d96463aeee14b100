package keyadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// Plan has the steps of a rotation, retirement or trim of one ring; see [lifecycle.Kind]. A plan has no steps if
// nothing is left to do, or nothing can be done yet.
type Plan struct {
	Ring     string
	Steps    []Step
	Blockers []string               // why the plan is not carried out without force
	Removed  []vaultkeys.KeyVersion // the versions that the plan retires, or deletes in a trim
	Notes    Notes
	// RetryAt is when to run the same command again, on Vault's clock: to take the next step, or to be
	// no longer refused. Zero = there is no such time.
	RetryAt time.Time

	ring   *vaultkeys.RingConfig
	replan func(context.Context) (*Plan, error)
}

func (o *Operator) plan(ctx context.Context, name string, addSteps func(*ringState, *Plan) error) (*Plan, error) {
	ring, err := o.ring(name)
	if err != nil {
		return nil, err
	}
	state, err := o.readRing(ctx, ring)
	if err != nil {
		return nil, err
	}
	p := &Plan{Ring: ring.Name, ring: ring}
	p.replan = func(ctx context.Context) (*Plan, error) { return o.plan(ctx, name, addSteps) }
	err = addSteps(state, p)
	p.Notes = state.notes
	return p, err
}

func (p *Plan) addAction(o *Operator, a lifecycle.Action, means string) {
	path, parameters := o.paths.Action(p.Ring, a)
	step := vaultStep(path, parameters, means)
	step.action = a
	p.Steps = append(p.Steps, step)
}

func (p *Plan) refuse(format string, args ...any) {
	p.Blockers = append(p.Blockers, fmt.Sprintf(format, args...))
}

// Apply carries out a plan. force means in spite of its refusals.
//
// Before each step Do reads the ring and makes the plan anew, because others may have changed the
// ring. It returns [ErrChanged] if the new plan does not have the same steps that are left of this
// plan, or if it has refusals and force is not set. The steps that were done until then need not
// be undone.
func (o *Operator) Apply(ctx context.Context, p *Plan, force bool) error {
	if len(p.Blockers) > 0 && !force {
		return fmt.Errorf("%w: %s", ErrRejected, strings.Join(p.Blockers, "; "))
	}
	isSame := func(a, b Step) bool { return a.action == b.action }
	for i, step := range p.Steps {
		current, err := p.replan(ctx)
		if err != nil {
			return err
		}
		refused := len(current.Blockers) > 0 && !force
		if refused || !slices.EqualFunc(current.Steps, p.Steps[i:], isSame) {
			return fmt.Errorf("ring %q: %w", p.Ring, ErrChanged)
		}
		if step.action.Kind == lifecycle.Retire {
			o.logPublicKeys(p.Ring, current.Removed)
		}
		if err := o.carryOut(ctx, p.ring, step); err != nil {
			return fmt.Errorf("%s of ring %q: %w", step.action.Kind, p.Ring, err)
		}
	}
	return nil
}

// If no answer to the write arrives, its effect tells whether Vault carried it out.
func (o *Operator) carryOut(ctx context.Context, ring *vaultkeys.RingConfig, step Step) error {
	ctx, cancel := context.WithTimeout(ctx, o.cfg.Timeout)
	defer cancel()
	writeErr := o.write(ctx, step)
	if writeErr != nil && !errors.Is(writeErr, vaultapi.ErrUnavailable) {
		return writeErr
	}
	// If a reading fails, or if a node of Vault lags behind, the switch ends without a return, and the ring is
	// read again.
	for written := o.cfg.Now(); ; {
		// readRing also notes in Redis since when min_encryption_version has its value.
		state, err := o.readRing(ctx, ring)
		switch {
		case err == nil && actionShown(&state.Key, step.action):
			if step.action.Kind == lifecycle.Retire {
				o.rememberRetirement(ctx, state)
			}
			return nil
		case err == nil && writeErr != nil && state.ReceivedAt.Sub(written) >= transit.MaxLag:
			return writeErr // Vault has not carried it out
		case err != nil && !mayBeRepeated(err):
			return err
		}
		if waitErr := o.wait(ctx); waitErr != nil {
			return errors.Join(fmt.Errorf("%w: Vault does not show it", waitErr), writeErr, err)
		}
	}
}

// rememberRetirement notes the new min_decryption_version in Redis, so that keepers raise it
// again if somebody lowers it. Keepers note a retirement themselves, but only when the last token
// of the retired versions has expired. Until then nobody would raise the minimum again.
func (o *Operator) rememberRetirement(ctx context.Context, state *ringState) {
	lowest := state.ListedVersions[0]
	if o.cfg.OtherVault || lowest.KID == "" {
		return
	}
	if err := o.cfg.Shared.Retirements.Save(ctx, state.Config.Name, lowest.Version, lowest.KID); err != nil {
		o.cfg.Logger.Warn("keys: Redis does not remember the retirement: for now, keepers leave it to whoever lowers min_decryption_version",
			"ring", state.Config.Name, "error", err)
	}
}

func actionShown(d *transit.KeyData, a lifecycle.Action) bool {
	switch a.Kind {
	case lifecycle.Deactivate:
		return d.MinEncryption >= a.Version
	case lifecycle.Retire, lifecycle.RetireAgain:
		return d.MinDecryption >= a.Version
	case lifecycle.Trim:
		return d.MinAvailable >= a.Version
	case lifecycle.Rotate:
		return d.Latest > a.Version
	}
	return false
}

func clock(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// PlanRotate plans to add a version to a ring. Without force, the plan is refused while another version waits
// to sign, and if the ring would have more than three live versions.
func (o *Operator) PlanRotate(ctx context.Context, ring string) (*Plan, error) {
	return o.plan(ctx, ring, func(state *ringState, p *Plan) error {
		next := state.Key.Latest + 1
		means := fmt.Sprintf("makes version %d, which is published at once and signs from %s; no live token dies",
			next, clock(state.Now.Add(state.Policy.PublishDelay)))
		if state.Config.Algorithm.Symmetric() {
			means = fmt.Sprintf("makes version %d, which signs as soon as a replica has read it; no live token dies", next)
		}
		p.addAction(o, lifecycle.Action{Kind: lifecycle.Rotate, Version: state.Key.Latest}, means)
		for _, v := range state.Versions {
			if state.State(v.Number) == lifecycle.Published {
				at, _ := state.Activation(v.Number)
				p.refuse("version %d is published and waits to sign until %s", v.Number, clock(at))
			}
		}
		if live := state.Key.NumLive(); live >= lifecycle.MaxScheduledLive {
			p.refuse("%d versions are live, and one more would make JWK sets long: retire first", live)
		}
		return nil
	})
}

// RetireOptions says which versions to retire.
type RetireOptions struct {
	Ring string // may be empty if there is only one
	To   int    // the lowest version that stays; 0 = the one that signs now
	// Force asks for a retirement in one run, without the wait after min_encryption_version has
	// risen. Live tokens die, so the plan has a refusal, and [Operator.Apply] needs force too.
	Force bool
}

// PlanRetire plans to raise min_decryption_version, after which older versions verify no tokens.
//
// Without force, a retirement takes two runs. The plan of the first run only raises
// min_encryption_version, so that Vault makes no new tokens with the older versions. Then the
// operator has to wait for the longest life of a token and a margin; [Plan.RetryAt] says until when.
// The plan of the second run raises min_decryption_version.
func (o *Operator) PlanRetire(ctx context.Context, r RetireOptions) (*Plan, error) {
	return o.plan(ctx, r.Ring, func(state *ringState, p *Plan) error {
		signing := state.SigningVersion()
		switch {
		case signing == 0:
			return fmt.Errorf("%w: ring %q: no version may sign, for all are revoked; signet keys revoke adds one", ErrRejected, p.Ring)
		case r.To < 0 || r.To > state.Key.Latest:
			return fmt.Errorf("%w: ring %q has no version %d, its latest is %d", ErrInvalidArgument, p.Ring, r.To, state.Key.Latest)
		case r.To > signing:
			return fmt.Errorf("%w: ring %q signs with version %d: retiring it for version %d, which verifiers may not know yet, is an emergency (signet keys revoke)",
				ErrRejected, p.Ring, signing, r.To)
		case r.To == 0:
			r.To = signing // r is kept for Plan.replan, so the plan stays the same even if another version signs by then
		}
		if r.To > state.Key.MinLive() {
			o.retire(state, p, &r)
			return nil
		}
		state.notes.add("ring %s: nothing below version %d is left to retire", p.Ring, r.To)
		if next := state.NextVersion(r.To); next != 0 {
			if from := state.SignsFrom(next); !from.At.IsZero() {
				state.notes.add("ring %s: version %d signs from %s; what is older can retire after that", p.Ring, next, clock(from.At))
			}
		}
		return nil
	})
}

func (o *Operator) retire(state *ringState, p *Plan, r *RetireOptions) {
	wait := state.ExpiryWait()
	older := versionRange(state.Key.MinLive(), r.To-1)
	if state.Key.MinEncryption < r.To { // Vault may still sign with the older versions
		means := fmt.Sprintf("Vault signs with nothing below version %d any more; no live token dies", r.To)
		p.addAction(o, lifecycle.Action{Kind: lifecycle.Deactivate, Version: r.To}, means)
		if !r.Force { // this is the first of two runs
			if !state.fenceNoted {
				p.refuse("without Redis it is not remembered when it rose, so nothing can tell when %s may retire", older)
			}
			p.RetryAt = state.Now.Add(wait)
			return
		}
		p.refuse("live tokens of %s die: Vault may have signed one just now, which lives for up to %v", older, wait)
	} else { // Vault signs with none of the older versions
		due := state.RetiresAt(r.To - 1)
		if due.At.IsZero() {
			p.refuse("live tokens of %s may die: %s", older, due.Reason)
		} else if due.At.After(state.Now) {
			p.refuse("live tokens of %s die: the last of them is over at %s", older, clock(due.At))
			p.RetryAt = due.At
		}
	}
	p.Removed = state.below(r.To)
	means := fmt.Sprintf("%s: no longer in the JWK set, and introspected as inactive, until min_decryption_version is lowered again", older)
	p.addAction(o, lifecycle.Action{Kind: lifecycle.Retire, Version: r.To}, means)
}

// PlanTrim plans to delete every version below min_decryption_version for good. Without force,
// the plan is refused until these versions have been retired for the longest life of a token and
// a margin. It is also refused if the time of the retirement is not known.
func (o *Operator) PlanTrim(ctx context.Context, ring string) (*Plan, error) {
	return o.plan(ctx, ring, func(state *ringState, p *Plan) error {
		if !state.Key.HasRetired() {
			state.notes.add("ring %s: no version is retired and not trimmed", p.Ring)
			return nil
		}
		oldest, lowest := state.Key.MinStored(), state.Key.MinLive()
		older := versionRange(oldest, lowest-1)
		due := state.TrimsAt().At
		if due.IsZero() {
			p.refuse("when %s retired is not known", older)
		} else if due.After(state.Now) {
			p.RetryAt = due
			p.refuse("%s: first seen retired at %s; until %s lowering min_decryption_version could still bring them back for live tokens",
				older, clock(state.RetiredSince), clock(due))
		}
		for n := oldest; n < lowest; n++ {
			found := state.byNumber(n)
			p.Removed = append(p.Removed, found[0]) // if Vault has used the number for two keys, only the first in the list still exists
		}
		if state.Key.MinEncryption < lowest { // Vault refuses to trim above min_encryption_version
			p.addAction(o, lifecycle.Action{Kind: lifecycle.Deactivate, Version: lowest}, "what a trim needs: nothing that is listed signs less than before")
		}
		means := fmt.Sprintf("%s: deleted for good, only a backup of Vault can bring them back", older)
		p.addAction(o, lifecycle.Action{Kind: lifecycle.Trim, Version: lowest}, means)
		return nil
	})
}
