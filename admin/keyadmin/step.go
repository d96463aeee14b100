package keyadmin

import (
	"context"
	"slices"
	"strings"

	"signet/vaultkeys/lifecycle"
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
	stop := LogIfSlow(o.cfg.Logger, "Vault to write "+s.Path)
	err := o.paths.ChangeKey(ctx, o.cfg.Vault, s.Path, s.parameters, nil)
	stop()
	if err != nil {
		return err
	}
	o.cfg.OnWrite(s)
	return nil
}

func parameterText(parameters map[string]string) string {
	pairs := make([]string, 0, len(parameters))
	for name, value := range parameters {
		pairs = append(pairs, name+"="+value)
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " ")
}
