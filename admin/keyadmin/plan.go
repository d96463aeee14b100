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

// A Plan holds the steps that rotate, retire or trim one ring; see [lifecycle.Kind]. It has no
// steps if the work is already done or cannot start yet.
type Plan struct {
	Ring     string
	Steps    []Step
	Blockers []string               // reasons why the plan is applied only if forced
	Removed  []vaultkeys.KeyVersion // versions to be retired or trimmed
	Notes    Notes
	// RetryAt, if nonzero, is when the command should be rerun to take the next step or get
	// past a blocker. The time is on Vault's clock.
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

func (p *Plan) addAction(o *Operator, a lifecycle.Action, effect string) {
	path, parameters := o.paths.Action(p.Ring, a)
	step := vaultStep(path, parameters, effect)
	step.action = a
	p.Steps = append(p.Steps, step)
}

func (p *Plan) block(format string, args ...any) {
	p.Blockers = append(p.Blockers, fmt.Sprintf(format, args...))
}

// Apply executes p. If force is set, it ignores the plan's blockers.
//
// Others may change the ring, so Apply replans before each step. It returns [ErrChanged] if
// the new plan differs from p's remaining steps, or is blocked and force is not set.
// Completed steps need not be rolled back.
func (o *Operator) Apply(ctx context.Context, p *Plan, force bool) error {
	if len(p.Blockers) > 0 && !force {
		return fmt.Errorf("%w: %s", ErrRejected, strings.Join(p.Blockers, "; "))
	}
	same := func(a, b Step) bool { return a.action == b.action }
	for i, step := range p.Steps {
		current, err := p.replan(ctx)
		if err != nil {
			return err
		}
		blocked := len(current.Blockers) > 0 && !force
		if blocked || !slices.EqualFunc(current.Steps, p.Steps[i:], same) {
			return fmt.Errorf("ring %q: %w", p.Ring, ErrChanged)
		}
		if step.action.Kind == lifecycle.Retire {
			o.logPublicKeys(p.Ring, current.Removed)
		}
		if err := o.applyStep(ctx, p.ring, step); err != nil {
			return fmt.Errorf("%s of ring %q: %w", step.action.Kind, p.Ring, err)
		}
	}
	return nil
}

// applyStep performs the step's write and waits until the change is visible. If Vault's response
// is lost, the ring's state shows whether Vault applied the write.
func (o *Operator) applyStep(ctx context.Context, ring *vaultkeys.RingConfig, step Step) error {
	ctx, cancel := context.WithTimeout(ctx, o.cfg.Timeout)
	defer cancel()
	writeErr := o.write(ctx, step)
	if writeErr != nil && !errors.Is(writeErr, vaultapi.ErrUnavailable) {
		return writeErr
	}
	// Keep polling if a read fails or a Vault node lags.
	for written := o.cfg.Now(); ; {
		// readRing also records in Redis when min_encryption_version reached its current value.
		state, err := o.readRing(ctx, ring)
		switch {
		case err == nil && actionVisible(&state.Key, step.action):
			if step.action.Kind == lifecycle.Retire {
				o.recordRetirement(ctx, state)
			}
			return nil
		case err == nil && writeErr != nil && state.ReceivedAt.Sub(written) >= transit.MaxLag:
			return writeErr // Vault did not apply it
		case err != nil && !isRetryable(err):
			return err
		}
		if waitErr := o.wait(ctx); waitErr != nil {
			return errors.Join(fmt.Errorf("%w: the change is not visible in Vault", waitErr), writeErr, err)
		}
	}
}

// recordRetirement saves the new min_decryption_version in Redis, so that keepers restore it if
// it is lowered. Keepers record a retirement too, but only after the retired versions' last
// token has expired.
func (o *Operator) recordRetirement(ctx context.Context, state *ringState) {
	lowest := state.ListedVersions[0]
	if o.cfg.OtherVault || lowest.KID == "" {
		return
	}
	if err := o.cfg.Shared.Retirements.Save(ctx, state.Config.Name, lowest.Version, lowest.KID); err != nil {
		o.cfg.Logger.Warn("keys: cannot record the retirement in Redis; keepers will not yet restore min_decryption_version if it is lowered",
			"ring", state.Config.Name, "error", err)
	}
}

func actionVisible(d *transit.KeyData, a lifecycle.Action) bool {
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

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// PlanRotate plans adding a version to a ring. The plan is blocked while another version is
// waiting to sign, or if the ring would exceed three live versions.
func (o *Operator) PlanRotate(ctx context.Context, ring string) (*Plan, error) {
	return o.plan(ctx, ring, func(state *ringState, p *Plan) error {
		next := state.Key.Latest + 1
		effect := fmt.Sprintf("creates version %d, which is published immediately and signs from %s; no tokens are invalidated",
			next, formatTime(state.Now.Add(state.Policy.PublishDelay)))
		if state.Config.Algorithm.Symmetric() {
			effect = fmt.Sprintf("creates version %d, which signs as soon as a replica has read it; no tokens are invalidated", next)
		}
		p.addAction(o, lifecycle.Action{Kind: lifecycle.Rotate, Version: state.Key.Latest}, effect)
		for _, v := range state.Versions {
			if state.State(v.Number) == lifecycle.Published {
				at, _ := state.Activation(v.Number)
				p.block("version %d is published but does not sign until %s", v.Number, formatTime(at))
			}
		}
		if live := state.Key.NumLive(); live >= lifecycle.MaxScheduledLive {
			p.block("%d versions are live, and another would bloat the JWKS: retire a version first", live)
		}
		return nil
	})
}

// RetireOptions selects the versions to retire.
type RetireOptions struct {
	Ring string // may be empty if only one ring is configured
	To   int    // the lowest version to keep; defaults to the signing version
	// Force plans the retirement in one run, without waiting after min_encryption_version
	// rises. That invalidates live tokens, so the call to [Operator.Apply] must be forced too.
	Force bool
}

// PlanRetire plans raising min_decryption_version, so that older versions stop verifying.
//
// Unless opts.Force is set, a retirement takes two runs. The first raises
// min_encryption_version, so that the older versions stop signing. The second raises
// min_decryption_version. It is due at [Plan.RetryAt], once the maximum token lifetime plus a
// margin has passed.
func (o *Operator) PlanRetire(ctx context.Context, opts RetireOptions) (*Plan, error) {
	return o.plan(ctx, opts.Ring, func(state *ringState, p *Plan) error {
		signing := state.SigningVersion()
		switch {
		case signing == 0:
			return fmt.Errorf("%w: ring %q has no signing version, because all versions are revoked; run `signet keys revoke` to add one", ErrRejected, p.Ring)
		case opts.To < 0 || opts.To > state.Key.Latest:
			return fmt.Errorf("%w: ring %q has no version %d; the latest is %d", ErrInvalidArgument, p.Ring, opts.To, state.Key.Latest)
		case opts.To > signing:
			return fmt.Errorf("%w: ring %q signs with version %d, and verifiers may not know version %d yet; in an emergency, use `signet keys revoke`",
				ErrRejected, p.Ring, signing, opts.To)
		case opts.To == 0:
			opts.To = signing // persists in opts, so replanning keeps the target even if the signing version changes
		}
		if opts.To > state.Key.MinLive() {
			o.retire(state, p, &opts)
			return nil
		}
		state.notes.add("ring %s: all versions below %d are already retired", p.Ring, opts.To)
		if next := state.NextVersion(opts.To); next != 0 {
			if from := state.SignsFrom(next); !from.At.IsZero() {
				state.notes.add("ring %s: version %d signs from %s; older versions can be retired after that", p.Ring, next, formatTime(from.At))
			}
		}
		return nil
	})
}

func (o *Operator) retire(state *ringState, p *Plan, opts *RetireOptions) {
	wait := state.ExpiryWait()
	older := versionRange(state.Key.MinLive(), opts.To-1)
	if state.Key.MinEncryption < opts.To { // Vault may still sign with the older versions
		effect := fmt.Sprintf("versions below %d stop signing; no tokens are invalidated", opts.To)
		p.addAction(o, lifecycle.Action{Kind: lifecycle.Deactivate, Version: opts.To}, effect)
		if !opts.Force { // the first of two runs
			if !state.deactivationRecorded {
				p.block("the deactivation time cannot be recorded without Redis, so it will be unknown when %s can be retired", older)
			}
			p.RetryAt = state.Now.Add(wait)
			return
		}
		p.block("live tokens of %s would be invalidated: a token signed just now is valid for up to %v", older, wait)
	} else { // the older versions are already deactivated
		due := state.RetiresAt(opts.To - 1)
		if due.At.IsZero() {
			p.block("live tokens of %s may be invalidated: %s", older, due.Reason)
		} else if due.At.After(state.Now) {
			p.block("live tokens of %s would be invalidated: the last one expires at %s", older, formatTime(due.At))
			p.RetryAt = due.At
		}
	}
	p.Removed = state.below(opts.To)
	effect := fmt.Sprintf("%s: removed from the JWKS, and introspection reports the tokens as inactive; lowering min_decryption_version reverses this", older)
	p.addAction(o, lifecycle.Action{Kind: lifecycle.Retire, Version: opts.To}, effect)
}

// PlanTrim plans permanently deleting all versions below min_decryption_version. The plan is
// blocked until those versions have been retired for the maximum token lifetime plus a margin.
// It is also blocked if the retirement time is unknown.
func (o *Operator) PlanTrim(ctx context.Context, ring string) (*Plan, error) {
	return o.plan(ctx, ring, func(state *ringState, p *Plan) error {
		if !state.Key.HasRetired() {
			state.notes.add("ring %s: there are no retired versions to trim", p.Ring)
			return nil
		}
		oldest, lowest := state.Key.MinStored(), state.Key.MinLive()
		older := versionRange(oldest, lowest-1)
		due := state.TrimsAt().At
		if due.IsZero() {
			p.block("the retirement time of %s is unknown", older)
		} else if due.After(state.Now) {
			p.RetryAt = due
			p.block("%s: first seen retired at %s; until %s, lowering min_decryption_version could still restore live tokens",
				older, formatTime(state.RetiredSince), formatTime(due))
		}
		for n := oldest; n < lowest; n++ {
			found := state.byNumber(n)
			p.Removed = append(p.Removed, found[0]) // if Vault reused the number, only the first key still exists
		}
		if state.Key.MinEncryption < lowest { // Vault cannot trim above min_encryption_version
			p.addAction(o, lifecycle.Action{Kind: lifecycle.Deactivate, Version: lowest}, "required before trimming; no listed version is affected")
		}
		effect := fmt.Sprintf("%s: permanently deleted; recoverable only from a Vault backup", older)
		p.addAction(o, lifecycle.Action{Kind: lifecycle.Trim, Version: lowest}, effect)
		return nil
	})
}
