package keeper

import (
	"slices"

	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
)

// checkRestored restarts the wait for retirement if Vault may have been restored since the last
// read. An old version may then have signed again until another keeper deactivated it, although
// this keeper never saw min_encryption_version fall.
func (r *ring) checkRestored(kr *vaultkeys.KeyRead) {
	last := r.lastRead
	r.lastRead = kr
	if last == nil {
		return
	}

	replaced := slices.ContainsFunc(kr.ListedVersions, func(v vaultkeys.KeyVersion) bool {
		before := kidOf(last, v.Version)
		return before != "" && v.KID != "" && before != v.KID
	})
	if replaced || kr.Key.MinLive() < last.Key.MinLive() {
		r.observations.MinEncryption = lifecycle.Watermark{}
		r.observations.MinEncryption.Observe(kr.Key.MinEncryption, kr.ReceivedAt)
	}
}
