package vaultkeys

import (
	"context"
	"slices"
	"time"

	"signet/signer"
)

// A FormerIssuer is the token service that Signet replaced at the same issuer URL (see
// docs/recipes/moving.md). Its public keys are included in the JWKS so that verifiers
// continue to accept its unexpired tokens. Signet itself does not accept those tokens.
type FormerIssuer struct {
	Keys  []signer.Key
	Until time.Time // when the keys are removed from the JWKS
}

// FormerKeys returns the former issuer's keys, or nil once Until has passed.
func (r *Rings) FormerKeys() []signer.Key {
	if !r.cfg.Now().Before(r.cfg.Former.Until) {
		return nil
	}
	return slices.Clone(r.cfg.Former.Keys)
}

// WithFormer merges the former issuer's keys into the given list of Signet's own keys. It
// omits any of the former issuer's keys that are revoked or already in the list.
//
// Some verifiers try only the first key for an algorithm, or only the first and the last.
// To keep Signet's keys in those positions, the former issuer's keys are inserted directly
// after the first key with the same algorithm.
func (r *Rings) WithFormer(ownKeys []signer.Key) []signer.Key {
	remaining := slices.DeleteFunc(r.FormerKeys(), func(k signer.Key) bool {
		duplicate := slices.ContainsFunc(ownKeys, func(o signer.Key) bool { return o.KID == k.KID })
		return duplicate || r.Revoked(k.KID)
	})
	var keys []signer.Key
	for _, o := range ownKeys {
		keys = append(keys, o)
		sameAlgorithm := func(k signer.Key) bool { return k.Algorithm == o.Algorithm }
		for _, k := range remaining {
			if sameAlgorithm(k) {
				keys = append(keys, k)
			}
		}
		remaining = slices.DeleteFunc(remaining, sameAlgorithm)
	}
	return append(keys, remaining...)
}

// warnAboutFormerKeys logs a warning for each key in keys.former.file that is actually one
// of Signet's own keys. This happens if the file was downloaded from the former issuer's
// JWKS URL after that URL had been switched to Signet.
func (r *Rings) warnAboutFormerKeys(ctx context.Context) {
	for _, k := range r.FormerKeys() {
		if _, duplicate := r.VerificationKey(k.KID); duplicate {
			r.cfg.Logger.WarnContext(ctx, "keys.former.file contains one of Signet's own keys, so that key would stay in the JWKS even after it is retired",
				"kid", k.KID, "remedy", "remove this key from the file and restart the replicas")
		}
	}
}
