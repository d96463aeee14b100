package vaulttest

import "context"

// Retirements implements vaultkeys.Retirements in memory. For each ring (a transit key that signs
// tokens), Retirements remembers one key version and its kid: the highest min_decryption_version that
// the ring has had. Retirements is for one goroutine at a time.
type Retirements struct {
	Err error // the error of every call; nil = calls succeed

	rings map[string]retirement // by the name of the ring
}

type retirement struct {
	version int
	kid     string
}

// Save replaces the version that is remembered for a ring.
func (r *Retirements) Save(_ context.Context, ring string, version int, kid string) error {
	if r.Err != nil {
		return r.Err
	}
	if r.rings == nil {
		r.rings = map[string]retirement{}
	}
	r.rings[ring] = retirement{version: version, kid: kid}
	return nil
}

// Load returns the version that is remembered for a ring, and its kid; 0 and "" = none.
func (r *Retirements) Load(_ context.Context, ring string) (version int, kid string, err error) {
	return r.rings[ring].version, r.rings[ring].kid, r.Err
}
