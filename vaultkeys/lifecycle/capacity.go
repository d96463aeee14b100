package lifecycle

import "signet/vaultkeys/transitparams"

// MaxVersions returns how many versions of the ring's key Vault can store.
func (c *RingConfig) MaxVersions() int { return transitparams.Of(c.Algorithm, c.RSABits).MaxVersions }

// NumStored returns how many versions Vault stores. The count includes retired versions,
// which Vault keeps until they are trimmed but does not list.
func (r *Ring) NumStored() int { return r.Latest - r.MinStored() + 1 }
