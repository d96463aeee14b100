package keyadmin_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/redis/redisstate"
	"signet/signer"
)

// The waiting period for retiring version 1 starts at its deactivation time, which is
// recorded only in Redis. A forged time that predates version 2 must be clamped to version
// 2's creation time. The resulting wait is still too short, but that is unavoidable because
// Vault does not report the real deactivation time.
func TestRetireWithForgedDeactivation(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	created := f.now
	f.advance(delay)
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	f.forgeDeactivation("es", 2, f.now.Add(-24*time.Hour))

	p := f.planRetire(keyadmin.RetireOptions{})
	f.wantBlockers(p, "live tokens signed by version 1 would be invalidated: the last one expires at "+created.Add(retireWait).Format("2006-01-02 15:04:05"))
	if notes := fmt.Sprint(p.Notes); !strings.Contains(notes, "before version 2 was created") {
		t.Errorf("got notes %s, want a note about the implausible time", notes)
	}

	// Advance until retireWait has passed since version 2's creation, but not yet since the
	// real deactivation.
	f.advance(retireWait - delay)
	f.wantNoBlockers(f.planRetire(keyadmin.RetireOptions{}))
}

// The waiting period for trimming a version starts at its retirement time. A forged time
// that predates version 2 must be clamped to version 2's creation time.
func TestTrimWithForgedRetirement(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	created := f.now
	f.advance(delay)
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.forgeRetirement("es", 2, f.now.Add(-24*time.Hour))

	p := f.planTrim()
	f.wantBlockers(p, "the retirement of version 1 was first observed at "+created.Format("2006-01-02 15:04:05"))
	if notes := fmt.Sprint(p.Notes); !strings.Contains(notes, "before version 2 was created") {
		t.Errorf("got notes %s, want a note about the implausible time", notes)
	}
}

// The revocation list can be forged, so only RevokeOptions.Above is accepted as evidence
// that an earlier run has already rotated the ring. Here, a forged entry makes it look as
// if version 3 was added to replace version 2. With Rotate set, the revocation must still
// add version 4.
func TestRotateWithForgedRevocation(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	f.redis.Revoked.Set(f.kid("es", 2), redisstate.Revocation{Ring: "es", Version: 2, At: f.now.Add(-24 * time.Hour)})
	_, out, err := f.revoke(keyadmin.RevokeOptions{Version: 2, Rotate: true})
	if err != nil {
		t.Fatal(err)
	}
	wantSigningVersion(t, out, "es", 4)
}

// Times from Redis that predate Vault's first release or are more than a year in the future
// must be listed as unknown.
func TestTimesOutOfRange(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("es", signer.ES256), ringConfig("hs", signer.HS256))
	for _, at := range []time.Time{time.UnixMilli(0), time.UnixMilli(1 << 60), f.now.AddDate(2, 0, 0)} {
		f.redis.Revoked.Set(unknownKID, redisstate.Revocation{At: at})
		f.forgeCreation("hs", 1, at)
		f.redis.Uses.Set(f.kid("es", 1), redisstate.KIDUse{Issued: 1, LastIssued: at})
		listing := f.list()
		listedTimes := map[string]time.Time{
			"revocation":                 listing.Revoked[0].At.Time,
			"creation of hs version 1":   findVersion(t, listing, "hs", 1).CreatedAt.Time,
			"last token of es version 1": findVersion(t, listing, "es", 1).Usage.LastIssued.Time,
		}
		for entry, got := range listedTimes {
			if !got.IsZero() {
				t.Errorf("with %v in Redis, %s: got %v, want zero", at, entry, got)
			}
		}
	}
}
