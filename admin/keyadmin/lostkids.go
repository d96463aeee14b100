package keyadmin

import (
	"context"
	"errors"
	"slices"
)

// LostKIDs returns the kids that a revocation of all versions misses: those that the replicas
// report for one of p's rings, but that Vault lacks and that are not revoked. After a restore,
// Redis's record of a lost kid is replaced as soon as a new key reuses a version number, whereas
// a running replica accepts the lost key until its tokens have expired.
//
// The plan cannot include these kids, because anyone with write access to Redis can forge a
// report. The reports must have been read before the call, or a new version could seem lost.
func (o *Operator) LostKIDs(ctx context.Context, p *RevocationPlan, reported func(ring string) []string) (lost []string, err error) {
	if !p.requested.All {
		return nil, nil
	}

	for _, ring := range p.Rings {
		kids := slices.DeleteFunc(reported(ring.Ring), func(kid string) bool {
			return slices.Contains(p.AllKIDs, kid) || slices.Contains(kidsOf(ring.Deferred), kid)
		})
		if len(kids) == 0 {
			continue
		}

		state, readErr := o.readRing(ctx, ring.state.Config, unhurried)
		if readErr != nil {
			err = errors.Join(err, readErr)
			continue
		}
		kids = slices.DeleteFunc(kids, func(kid string) bool { return state.Lists(kid) || state.revoked.has(kid) })
		// A token that cannot derive HS256 kids does not know a new version's kid at first.
		unknown := len(state.ListedVersions) - len(knownKIDs(state.ListedVersions))
		if len(kids) > unknown {
			lost = append(lost, kids...)
		}
	}
	return lost, err
}
