package keyadmin

import (
	"context"
	"errors"
	"slices"

	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

// IsDenied reports whether err indicates a missing or rejected Vault token, or a token that
// lacks a permission or an approval. Such an error does not imply that the replicas have lost
// access to Vault, because they have their own credentials.
func IsDenied(err error) bool {
	kinds := []error{ErrNoToken, vaultapi.ErrPermissionDenied, vaultapi.ErrNeedsApproval, vaultapi.ErrTokenInvalid, vaultapi.ErrLoginRejected}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// A readDeniedError marks an error as the denial of a read of the named ring.
type readDeniedError string

func (e readDeniedError) Error() string { return "read of ring " + string(e) + " denied" }

// Permissions holds Vault paths, by the access that they need.
type Permissions struct{ Read, Write []string }

// MissingPermissions returns the permissions that a plan needs and the Vault token is known
// to lack. planErr is the error from planning, or [RevocationPlan.Incomplete]. The steps
// for a ring that the token cannot read are unknown, so every write that the key operator
// policy allows for that ring is checked.
//
// If the token cannot query its capabilities, MissingPermissions returns the denied reads
// along with the error.
func (o *Operator) MissingPermissions(ctx context.Context, steps []Step, planErr error) (missing Permissions, err error) {
	if errors.Is(planErr, vaultapi.ErrWrongNamespace) { // no permission would help
		return missing, nil
	}

	var writes []string
	for _, step := range steps {
		if !slices.Contains(writes, step.Path) {
			writes = append(writes, step.Path)
		}
	}
	for _, ring := range o.cfg.Rings {
		if errors.Is(planErr, readDeniedError(ring.Name)) {
			missing.Read = append(missing.Read, o.paths.Key(ring.Name))
			writes = append(writes, vaultspec.KeyOperatorWrites(o.paths, ring)...)
		}
	}

	missing.Write, err = transit.DeniedWrites(ctx, o.cfg.Vault, writes)
	return missing, err
}
