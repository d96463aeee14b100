package keyadmin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"signet/internal/errmark"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/vaultapi"
)

// A Step describes one write of a plan.
type Step struct {
	Path   string // Vault path, or "revocation list" for a write to Redis
	Data   string // what is written; may be empty
	Effect string // how the write affects versions and live tokens

	parameters map[string]string
	action     lifecycle.Action // set only for the steps of a [Plan]
}

func vaultStep(path string, parameters map[string]string, effect string) Step {
	return Step{Path: path, Data: parameterText(parameters), Effect: effect, parameters: parameters}
}

func (s Step) String() string { return strings.TrimSpace(s.Path + "  " + s.Data) }

func (o *Operator) write(ctx context.Context, s Step) error {
	if _, err := o.cfg.Vault.Write(ctx, s.Path, s.parameters, nil); err != nil {
		return o.paths.ExplainConflict(err)
	}
	o.cfg.OnWrite(s)
	return nil
}

// tryWrite performs s while it holds the ring's lock, or returns [errBusy].
func (o *Operator) tryWrite(ctx context.Context, ring string, s Step) error {
	unlock, err := o.tryLock(ctx, ring)
	if err != nil {
		return err
	}
	defer unlock()
	return o.write(ctx, s)
}

var errBusy = errmark.With(errors.New("a keeper or another command is changing the ring"), vaultapi.ErrUnavailable)

// tryLock takes the ring's lock or returns [errBusy]. It succeeds without the lock if Redis
// fails, or if the ring has been busy for longer than a legitimate lock lasts.
func (o *Operator) tryLock(ctx context.Context, ring string) (unlock func(), err error) {
	unlock, busy, _ := o.cfg.Shared.RingLocks.TryLock(ctx, ring, vaultkeys.RingLockTTL) // reading the ring reports an outage
	if !busy {
		delete(o.busySince, ring)
		return unlock, nil
	}
	now := o.cfg.Now()
	o.busySince[ring] = cmp.Or(o.busySince[ring], now)
	if now.Sub(o.busySince[ring]) < vaultkeys.RingLockTTL {
		return nil, errBusy
	}
	return unlock, nil
}

func parameterText(parameters map[string]string) string {
	pairs := make([]string, 0, len(parameters))
	for name, value := range parameters {
		pairs = append(pairs, name+"="+value)
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " ")
}
