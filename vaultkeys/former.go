package vaultkeys

import (
	"fmt"
	"slices"
	"time"

	"signet/signer"
)

// A FormerIssuer is the token service that Signet replaced at the same issuer URL (see
// docs/integrate/migration.md). Its public keys are included in the JWKS so that verifiers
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

// checkFormerKeys returns an error if keys.former.file has one of Signet's own keys, as when it
// was downloaded after the former issuer's JWKS URL had been switched to Signet. Omitting the key
// would not do, because Vault does not list retired keys, so the next start would publish it.
func (r *Rings) checkFormerKeys() error {
	for _, k := range r.FormerKeys() {
		if _, own := r.VerificationKey(k.KID); own {
			return fmt.Errorf("keys.former.file contains one of Signet's own keys (kid %s), which would stay in the JWKS after it is retired: download the file from the former issuer again, bypassing any proxy", k.KID)
		}
	}
	return nil
}
