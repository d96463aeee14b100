package vaultkeys

import (
	"maps"
	"slices"
	"time"

	"signet/signer"
	"signet/vaultkeys/lifecycle"
)

// RingStatus is this process's current view of a ring, for the /status page.
type RingStatus struct {
	Name      string
	Algorithm signer.Algorithm

	// ReadAt is when the ring was last read from Vault. If it is zero, the ring has not
	// been read, and the fields below are unset except for RingState.Policy.
	ReadAt time.Time
	lifecycle.RingState
	// Versions holds the versions that Vault lists, in ascending order, followed by any
	// that have gone missing from Vault. It shadows the Versions field of the embedded
	// RingState, which holds only the versions that are eligible to sign.
	Versions []VersionState
}

// VersionState is a key version and its state.
type VersionState struct {
	lifecycle.Version // CreatedAt is zero for HS256
	KID               string
	State             lifecycle.State
}

// Status returns the status of each ring, in configuration order.
func (r *Rings) Status() []RingStatus {
	out := make([]RingStatus, len(r.cfg.Rings))
	for i, s := range r.view.Load().rings {
		c := &r.cfg.Rings[i]
		out[i] = RingStatus{Name: c.Name, Algorithm: c.Algorithm}
		if s == nil {
			out[i].Policy = c.EffectivePolicy()
			continue
		}
		out[i].ReadAt = s.SentAt
		out[i].RingState = *s.stateAt(r.cfg.Now())
		out[i].Versions = r.versions(s, &out[i].RingState)
	}
	return out
}

// RevokedKIDs returns, in sorted order, the kids that are revoked in the configuration or
// on the shared revocation list.
func (r *Rings) RevokedKIDs() []string { return slices.Sorted(maps.Keys(*r.revoked.set.Load())) }

// versions returns the state of each known version. A version number can appear more than
// once with different kids, because Vault reuses numbers after a restore.
func (r *Rings) versions(s *snapshot, ring *lifecycle.RingState) []VersionState {
	var out []VersionState
	add := func(v *KeyVersion, state lifecycle.State) {
		out = append(out, VersionState{Version: lifecycle.Version{Number: v.Version, CreatedAt: v.CreatedAt}, KID: v.KID, State: state})
	}

	for _, v := range s.ListedVersions {
		state := ring.State(v.Version)
		switch {
		case r.revoked.Has(v.KID):
			state = lifecycle.Revoked
		case v.KIDFrom == FromProof: // a deactivated HS256 version
			state = lifecycle.Retiring
		case state == "":
			state = lifecycle.Quarantined // the only other reason that a version cannot sign
		}
		add(&v, state)
	}

	for _, v := range s.missing {
		add(&v, lifecycle.Missing)
	}
	return out
}
