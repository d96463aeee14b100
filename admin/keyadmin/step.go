package keyadmin

import (
	"context"
	"errors"
	"slices"
	"strings"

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
	if err := o.send(ctx, s, nil); err != nil {
		return err
	}
	o.cfg.OnWrite(s)
	return nil
}

// maxSends limits how often a write that conflicts is sent, because each attempt at a
// rotation adds a version.
const maxSends = 5

// send sends the step's request and decodes the response's data into out, which may be nil.
//
// If a rotation or trim fails with [vaultapi.ErrConflict], send repeats it. Rereading the
// ring would not help, because OpenBao 2.6 reports such a change as done and loses it at the
// next restart, unless a later write saves the key. A change of the minimum versions is not
// repeated: OpenBao undoes it, and the concurrent write may have raised them further.
func (o *Operator) send(ctx context.Context, s Step, out any) error {
	setsMinimums := strings.HasSuffix(s.Path, "/config")
	for sends := 1; ; sends++ {
		_, err := o.cfg.Vault.Write(ctx, s.Path, s.parameters, out)
		if !errors.Is(err, vaultapi.ErrConflict) || setsMinimums || sends == maxSends || o.wait(ctx) != nil {
			return err
		}
	}
}

func parameterText(parameters map[string]string) string {
	pairs := make([]string, 0, len(parameters))
	for name, value := range parameters {
		pairs = append(pairs, name+"="+value)
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " ")
}
