package lifecycle

import (
	"cmp"

	"signet/signer"
)

// maxVersions and maxVersionsRSA hold the number of versions that fit in a transit key,
// indexed by algorithm and by RSA key size respectively. The numbers were measured on Vault
// 1.21 and rounded down.
//
// Vault stores all of a key's untrimmed versions in one storage entry, which is limited to
// 1 MiB with Raft storage. Once the entry is full, rotation fails with HTTP 500
// (https://github.com/hashicorp/vault/issues/26309).
var (
	maxVersions = map[signer.Algorithm]int{
		signer.ES256: 1700, signer.ES384: 1300, signer.ES512: 1100, signer.EdDSA: 3600, signer.HS256: 3800,
	}
	maxVersionsRSA = map[int]int{2048: 280, 3072: 190, 4096: 140}
)

// MaxVersions returns how many versions of the ring's key Vault can store.
func (c *RingConfig) MaxVersions() int {
	if n, ok := maxVersions[c.Algorithm]; ok {
		return n
	}
	return maxVersionsRSA[cmp.Or(c.RSABits, 2048)]
}

// NumStored returns how many versions Vault stores. The count includes retired versions,
// which Vault keeps until they are trimmed but does not list.
func (r *Ring) NumStored() int { return r.Latest - r.MinStored() + 1 }
