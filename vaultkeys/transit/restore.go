package transit

import "time"

// RecheckInterval is the minimum time between two checks that a [RestoreDetector] calls for.
// It keeps an unreliable Vault from causing a derivation, and its record, on every read.
const RecheckInterval = 10 * time.Second

// A RestoreDetector decides when to check the values derived from an HMAC key. After a
// restore and a rotation, a version number has new key material, which a read does not
// reveal. The only signs are that a read failed or returned an outdated key in the meantime.
type RestoreDetector struct {
	latest, minEncryption, minDecryption int // from the last response

	suspected bool
	checkedAt time.Time
}

// ReadFailed records a failed read or check.
func (d *RestoreDetector) ReadFailed() { d.suspected = true }

// Observe records a response.
func (d *RestoreDetector) Observe(key *KeyData) {
	if key.Latest < d.latest || key.MinEncryption < d.minEncryption || key.MinDecryption < d.minDecryption {
		d.suspected = true
	}
	d.latest, d.minEncryption, d.minDecryption = key.Latest, key.MinEncryption, key.MinDecryption
}

// Due reports whether the caller must check its derived values now. If that check fails, the
// caller must call ReadFailed.
func (d *RestoreDetector) Due(now time.Time) bool {
	if !d.suspected || now.Sub(d.checkedAt).Abs() < RecheckInterval { // the clock may have been set back
		return false
	}
	d.suspected, d.checkedAt = false, now
	return true
}
