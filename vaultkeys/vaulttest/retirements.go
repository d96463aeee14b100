package vaulttest

import "context"

// Retirements is an in-memory implementation of vaultkeys.Retirements. It stores each
// ring's highest min_decryption_version and that version's kid. It is not safe for
// concurrent use.
type Retirements struct {
	Err error // if non-nil, returned by every call

	rings map[string]retirement // keyed by ring name
}

type retirement struct {
	version int
	kid     string
}

// Save replaces the version stored for ring.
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

// Load returns the version and kid stored for ring, or zero values if there are none.
func (r *Retirements) Load(_ context.Context, ring string) (version int, kid string, err error) {
	return r.rings[ring].version, r.rings[ring].kid, r.Err
}
