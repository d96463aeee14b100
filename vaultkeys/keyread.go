package vaultkeys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"signet/signer"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultapi"
)

// A KeyRead is the result of reading a ring's transit key. Replicas use it to build the
// JWKS. Keepers and operator commands use it to plan changes to the ring.
type KeyRead struct {
	Config *RingConfig
	Key    transit.KeyData
	// SentAt and ReceivedAt are the times, according to the caller's clock, at which the
	// request was sent and the response arrived.
	SentAt, ReceivedAt time.Time
	// Date is Vault's Date header, in whole seconds, or zero if a proxy removed it.
	Date time.Time
	// ListedVersions holds the unretired versions that Vault lists, in ascending order. For
	// HS256, Vault reports only the version numbers, and [KeyRead.SyncShared] adds the kids
	// and creation times.
	ListedVersions []KeyVersion
	// Unusable holds an error for each version that does not match the ring's algorithm.
	// These versions are omitted from ListedVersions. They can exist because Vault 2.2
	// Enterprise can change a key's type during rotation.
	Unusable map[int]error
	// RingState is set by [KeyRead.Evaluate]. Its Versions field holds only the listed
	// versions that are eligible to sign.
	lifecycle.RingState

	path        string
	unknownKIDs []int // HS256 versions omitted from ListedVersions because their kids are unknown
}

// ReadRing reads a ring's transit key from Vault. It returns [transit.ErrMisconfigured] if
// the key is missing or has the wrong type. If Vault returned a key, the KeyRead is non-nil
// even on error.
//
// ReadRing accepts keys that must not be used for signing, such as exportable keys, because
// they can still be rotated and retired. Use [KeyRead.Validate] to reject them.
func ReadRing(ctx context.Context, vault transit.ReadWriter, paths transit.Paths, ring *RingConfig, now func() time.Time) (*KeyRead, error) {
	r := &KeyRead{Config: ring, SentAt: now(), path: paths.Key(ring.Name)}
	key, meta, err := transit.ReadKey(ctx, vault, ring.Name, r.path)
	if err != nil {
		return nil, err
	}
	r.Key = key
	r.ReceivedAt = now()
	r.Date = meta.Date

	if !ring.Algorithm.Symmetric() {
		r.ListedVersions, r.Unusable, err = listedVersions(ring, &key)
	}
	if !r.typeMatches() {
		return r, r.Validate() // reports the type mismatch
	}
	if key.Latest < 1 {
		return r, fmt.Errorf("%w: key %q has no latest_version", vaultapi.ErrMalformed, ring.Name)
	}
	if !ring.Algorithm.Symmetric() {
		return r, err
	}

	for n := key.MinLive(); n <= key.Latest; n++ {
		r.ListedVersions = append(r.ListedVersions, KeyVersion{Key: signer.Key{Ring: ring.Name, Version: n, Algorithm: ring.Algorithm}})
	}
	return r, nil
}

// Listed returns the listed version with the given number, or nil.
func (r *KeyRead) Listed(number int) *KeyVersion {
	for i := range r.ListedVersions {
		if r.ListedVersions[i].Version == number {
			return &r.ListedVersions[i]
		}
	}
	return nil
}

// Lists reports whether a listed version has the given kid.
func (r *KeyRead) Lists(kid string) bool {
	return slices.ContainsFunc(r.ListedVersions, func(v KeyVersion) bool { return v.KID == kid })
}

func keyType(c *RingConfig) string { return transitparams.Of(c.Algorithm, c.RSABits).KeyType }

// typeMatches reports whether the key or any of its versions has the ring's key type.
func (r *KeyRead) typeMatches() bool {
	return len(r.ListedVersions) > 0 || r.Key.Type == keyType(r.Config)
}

// Validate returns [transit.ErrMisconfigured] if the key must not be used for signing.
func (r *KeyRead) Validate() error {
	wantType := keyType(r.Config)
	if r.typeMatches() {
		wantType = r.Key.Type
	}
	return transit.CheckKey(r.Config.Name, r.path, wantType, &r.Key)
}

// ClockOffset returns how far the caller's clock is ahead of Vault's; see [ClockOffset].
func (r *KeyRead) ClockOffset() time.Duration { return ClockOffset(r.SentAt, r.ReceivedAt, r.Date) }

// ErrClockSkew means that the local clock differs from Vault's by more than the configured
// limit, so tokens would have incorrect timestamps.
var ErrClockSkew = errors.New("the local clock differs from Vault's")

// ClockOffset returns a conservative estimate of how far the local clock is ahead of
// Vault's clock. The result is negative if the local clock is behind, and zero if the
// timestamps are consistent with the two clocks agreeing.
//
// Vault generated the Date header at some point after the request was sent and before the
// response was received. At that point, its clock was in the interval [date, date+1s) (RFC
// 9110 section 5.6.7). ClockOffset returns the smallest offset consistent with these facts,
// so that a slow response is not mistaken for clock skew.
//
// As a result, skew may go undetected until it exceeds clock_skew by one second plus the
// request latency. To compensate, package config requires publish_delay to allow for
// 2*clock_skew.
func ClockOffset(sent, received, date time.Time) time.Duration {
	if date.IsZero() {
		return 0
	}
	if ahead := sent.Sub(date.Add(time.Second)); ahead > 0 {
		return ahead
	}
	return min(0, received.Sub(date)) // negative only if the local clock is certainly behind
}

// VaultTime returns the time of the response according to Vault's clock. If the response
// had no Date header, it uses the caller's clock instead.
func (r *KeyRead) VaultTime() time.Time {
	if r.Date.IsZero() {
		return r.ReceivedAt.Round(0) // strip the monotonic reading, to match Date
	}
	return r.Date
}

// Evaluate sets r.RingState for the given time. A listed version is eligible to sign unless
// excluded(kid) is true, for example because the kid is revoked. A version whose kid was
// recovered from a proof in Redis ([FromProof]) is also ineligible, because kids are
// recovered that way only for deactivated versions.
func (r *KeyRead) Evaluate(now time.Time, excluded func(kid string) bool) {
	r.RingState = lifecycle.RingState{Ring: r.Key.Ring, Policy: r.Config.EffectivePolicy(), Now: now}
	for _, v := range r.ListedVersions {
		skip := v.KID != "" && excluded(v.KID) // an unknown kid is never excluded
		if v.KIDFrom != FromProof && !skip {
			r.Versions = append(r.Versions, lifecycle.Version{Number: v.Version, CreatedAt: v.CreatedAt})
		}
	}
}
