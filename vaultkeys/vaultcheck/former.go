package vaultcheck

import (
	"maps"
	"slices"

	"signet/internal/finding"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
)

// checkFormerKeys reports each version of a ring that is among the former issuer's keys.
func (c *checker) checkFormerKeys(ring *vaultkeys.RingConfig, d *transit.KeyData) {
	if len(c.cfg.FormerKeys) == 0 {
		return
	}

	for _, version := range slices.Sorted(maps.Keys(d.Keys)) {
		public, err := vaultkeys.ParsePublic(ring.Algorithm, ring.RSABits, d.Keys[version].PublicKey)
		if err != nil {
			continue // replicas do not publish this version
		}
		kid, err := vaultkeys.Thumbprint(public)
		if err == nil && slices.ContainsFunc(c.cfg.FormerKeys, func(k signer.Key) bool { return k.KID == kid }) {
			c.addFinding(finding.Fail, "keys.former.file", "contains one of Signet's own keys (kid "+kid+"), so `signet serve` exits",
				"remove that key from the file, or download the file from the former issuer again, bypassing any proxy")
		}
	}
}
