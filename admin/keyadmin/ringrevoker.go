package keyadmin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"signet/internal/waiting"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// successorTimeout is how long Vault may take to add a version to the rings in which no other may sign. It is short,
// because the suspect keys are barred only after that.
const successorTimeout = 5 * time.Second

var errNoSuccessor = errors.New("no other version may sign, and none could be added")

type ringRevoker struct {
	o           *Operator
	plan        RingRevocation
	revokedKIDs []string // the revoked list at the time of the plan, and the suspect kids

	rotation    Step
	latest      int                  // the latest version that Vault showed before the rotation
	adding      *waiting.Future[int] // the answer to it, which is the version's number; nil = none is awaited
	added       int                  // the version that this run has added; 0 = none
	hasMadeRoom bool                 // this run has trimmed the retired versions, because Vault had no room for a new one

	lastSeen string                 // what the last reading of the ring showed, for the error
	dying    []vaultkeys.KeyVersion // the versions that the steps of this run delete
	lowest   int
	signs    int
}

// ensureSuccessors adds a version to each ring in which no version may sign once the suspect kids are barred. It returns
// an error for each ring; nil = the ring may be revoked. That is so too if Vault does not answer in time: then the kids
// are barred all the same, within seconds.
//
// All rings are asked for before the first answer is awaited, because Vault needs seconds to make an RSA key.
func (o *Operator) ensureSuccessors(ctx context.Context, rings []*ringRevoker) []error {
	ctx, cancel := context.WithTimeout(ctx, min(successorTimeout, o.cfg.Timeout))
	defer cancel()
	errs := make([]error, len(rings))
	for i, r := range rings {
		errs[i] = r.addSuccessor(ctx)
	}
	for i, r := range rings {
		errs[i] = r.awaitSuccessor(ctx, errs[i])
	}
	return errs
}

// awaitSuccessor repeats addSuccessor, whose first call has returned err.
func (r *ringRevoker) awaitSuccessor(ctx context.Context, err error) error {
	for err != nil || r.adding != nil {
		if err != nil && (isRefusal(err) || r.o.wait(ctx) != nil) {
			break
		}
		err = r.addSuccessor(ctx)
	}
	hasOther := !r.plan.NeedsVersion || r.added > 0
	if err == nil || hasOther {
		return nil
	}
	if isRefusal(err) {
		return fmt.Errorf("%w: %w", errNoSuccessor, err)
	}
	r.o.cfg.Logger.Warn("keys: Vault does not answer, and the only key of a ring is barred all the same: if replicas reach Vault, they give no tokens of the ring until it has another version",
		"ring", r.plan.Ring, "error", err)
	return nil
}

// addSuccessor reads the ring, and asks Vault for a version if no other may sign. The next call awaits the answer.
// Without an error, and without an answer to await, another version may sign.
func (r *ringRevoker) addSuccessor(ctx context.Context) error {
	if r.adding != nil {
		return r.awaitVersion(ctx)
	}
	state, err := r.read(ctx)
	if err != nil {
		return err
	}
	r.plan.NeedsVersion = r.plan.needsVersion(state, r.revokedKIDs)
	if !r.plan.NeedsVersion {
		return nil
	}
	return r.addVersion(ctx, state)
}

// isRefusal reports whether err is an answer of Vault, or of the network's last stop before it, that says no. Otherwise
// there was no answer, and Vault may have done what it was asked for.
func isRefusal(err error) bool {
	answer, isAnswer := errors.AsType[*vaultapi.Error](err)
	saysWhy := isAnswer && answer.Status != 0 && len(answer.Messages) > 0 // not so the 502 of a load balancer
	return saysWhy || !errors.Is(err, vaultapi.ErrUnavailable)
}

func (r *ringRevoker) revoke(ctx context.Context, out *Outcome) error {
	ctx, cancel := context.WithTimeout(ctx, r.o.cfg.Timeout)
	defer cancel()
	err := r.run(ctx)
	if err == nil {
		out.SigningVersions[r.plan.Ring] = r.signs
	}
	isListed := func(v vaultkeys.KeyVersion) bool { return v.Version >= r.lowest }
	out.Removed[r.plan.Ring] = slices.DeleteFunc(r.dying, isListed)
	return err
}

// Each round reads the ring again, so it does not matter where an earlier run has stopped, or what others
// change between two requests.
func (r *ringRevoker) run(ctx context.Context) error {
	for {
		isDone, err := r.round(ctx)
		if isDone {
			return nil
		}
		if err == nil {
			continue
		}
		if !mayBeRepeated(err) {
			return err
		}
		if waitErr := r.o.wait(ctx); waitErr != nil {
			return errors.Join(fmt.Errorf("%w: %s", waitErr, r.lastSeen), err)
		}
	}
}

func (r *ringRevoker) round(ctx context.Context) (isDone bool, err error) {
	if r.adding != nil {
		return false, r.awaitVersion(ctx)
	}
	state, err := r.read(ctx)
	if err != nil {
		return false, err
	}
	minimum, isSuspectLeft := r.plan.newMinimum(state, r.revokedKIDs)
	if !isSuspectLeft {
		r.signs = state.SigningVersion()
		return true, nil
	}
	if minimum > state.Key.Latest {
		return false, r.addVersion(ctx, state)
	}
	r.addDying(state.below(minimum))
	if err := r.o.write(ctx, r.o.revocationSteps(state, minimum)[0]); err != nil {
		return false, err
	}
	r.lowest = max(r.lowest, minimum)
	return false, nil
}

func (r *ringRevoker) read(ctx context.Context) (*ringState, error) {
	state, err := r.o.readRing(ctx, r.plan.state.Config)
	if err != nil {
		return nil, err
	}
	key := &state.Key
	r.lastSeen = fmt.Sprintf("latest_version %d, min_encryption_version %d, min_decryption_version %d, min_available_version %d",
		key.Latest, key.MinEncryption, key.MinDecryption, key.MinAvailable)
	r.lowest = max(r.lowest, key.MinLive()) // a standby that lags behind may show less
	return state, nil
}

// Vault stops listing versions as soon as min_decryption_version has risen, and not only when they are
// deleted.
func (r *ringRevoker) addDying(versions []vaultkeys.KeyVersion) {
	isNoted := func(v vaultkeys.KeyVersion) bool {
		return slices.ContainsFunc(r.dying, func(d vaultkeys.KeyVersion) bool { return d.Version == v.Version && d.KID == v.KID })
	}
	added := slices.DeleteFunc(slices.Clone(versions), isNoted)
	r.o.logPublicKeys(r.plan.Ring, added)
	r.dying = append(r.dying, added...)
}

func (r *ringRevoker) addVersion(ctx context.Context, state *ringState) error {
	latest := state.Key.Latest
	if latest < r.added { // another rotation would add a second version
		return transit.ErrStaleRead
	}
	if reason := state.Unusable[latest]; reason != nil {
		return fmt.Errorf("%w: rotate the key to its type of before in Vault, and run this again: %w", errWrongType, reason)
	}
	r.latest = latest
	r.rotation = r.o.revocationSteps(state, latest+1)[0]
	// The request outlives the wait for it: if the caller hung up, Vault might lose the key that it is making.
	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.o.cfg.Timeout)
	r.adding = waiting.Start(func() (int, error) {
		defer cancel()
		number, err := r.o.rotate(asking, r.rotation)
		return max(number, latest+1), err
	})
	return nil
}

// rotate returns the number of the new version, or 0 if Vault does not tell it: before version 1.14, it answers 204.
func (o *Operator) rotate(ctx context.Context, s Step) (int, error) {
	var key lifecycle.Ring
	_, err := o.cfg.Vault.Write(ctx, s.Path, s.parameters, &key)
	answer, isError := errors.AsType[*vaultapi.Error](err)
	hasNoNumber := isError && answer.Status == http.StatusNoContent
	if err != nil && !hasNoNumber {
		return 0, err
	}
	return key.Latest, nil
}

var errWrongType = errors.New("the newest version cannot sign, and the next one would be of the same type")

func (r *ringRevoker) awaitVersion(ctx context.Context) error {
	number, err := r.adding.Wait(ctx)
	if hasNoAnswer := ctx.Err() != nil && errors.Is(err, context.Cause(ctx)); hasNoAnswer {
		return fmt.Errorf("%w: a version was asked for, and there is no answer yet: %w", vaultapi.ErrUnavailable, err)
	}
	r.adding = nil
	if err != nil {
		return r.makeRoom(ctx, err)
	}
	r.o.reportWritten(r.rotation)
	r.added = number
	r.o.noteSuccessor(ctx, r.plan.Ring, number)
	// From then on, only the new version may sign, or one that another revocation has added meanwhile. An older version
	// may have been put on the revoked list after the plan was made. If Redis fails, the next round does not see that,
	// and would have this version sign. Or the reading came from a standby that lags behind, and there were more
	// versions than it showed, as suspect as the others.
	older := number - 1
	for older > r.latest && r.o.isSuccessor(ctx, r.plan.Ring, older) {
		older--
	}
	r.plan.Above = max(r.plan.Above, older)
	return nil
}

// Vault keeps all versions of a key in one entry of its storage. When that is full, a rotation is answered by
// 500 (https://developer.hashicorp.com/vault/docs/internals/limits). The revocation deletes the retired
// versions anyway.
func (r *ringRevoker) makeRoom(ctx context.Context, rotationErr error) error {
	answer, isAnswer := errors.AsType[*vaultapi.Error](rotationErr)
	mayBeFull := isAnswer && answer.Status == http.StatusInternalServerError
	if !mayBeFull || r.hasMadeRoom {
		return rotationErr
	}
	state, err := r.read(ctx)
	if err != nil {
		return errors.Join(rotationErr, err)
	}
	if !state.Key.HasRetired() {
		return rotationErr
	}
	for _, step := range r.o.revocationSteps(state, state.Key.MinLive()) {
		if err := r.o.write(ctx, step); err != nil {
			return errors.Join(rotationErr, err)
		}
	}
	r.hasMadeRoom = true
	return r.addVersion(ctx, state)
}
