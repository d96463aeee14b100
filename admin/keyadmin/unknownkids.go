package keyadmin

import (
	"context"
	"slices"
)

// neverKnown reports whether nothing in Vault, Redis or the configuration has heard of a kid that
// is in no ring. It is false if one of them cannot be read. An earlier revocation counts only if
// it names a ring, because a mistyped kid is listed too.
func (o *Operator) neverKnown(ctx context.Context, kid string, states ringStates, r *revokedSet) bool {
	if !r.isKnown() || r.redis[kid].Ring != "" || slices.Contains(r.config, kid) {
		return false
	}
	// The log names no rings, so it counts once Redis has lost the command's own, dated entry.
	if slices.Contains(r.log, kid) && r.redis[kid].At.IsZero() {
		return false
	}
	for _, state := range states {
		for _, recorded := range state.recordedKIDs() {
			if recorded == kid {
				return false
			}
		}
	}

	redisCtx, done := o.useRedis(ctx)
	uses, err := o.cfg.Uses.Read(redisCtx, kid)
	done()
	if err != nil || len(uses) > 0 {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, shortReadTimeout)
	defer cancel()
	inUse, err := o.cfg.KIDsInUse(ctx)
	return err == nil && !slices.Contains(inUse, kid)
}
