package keyadmin_test

import (
	"strings"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/internal/redisstate"
	"signet/signer"
)

// TestRetireWithForgedFence: a forged time of the fence must not end the wait before a retirement at once.
//
// The fence is the rise of min_encryption_version to 2, after which version 1 signs nothing more.
// Version 1 may retire when its last tokens have expired, so the wait begins with the fence. Only Redis has
// a note of the fence's time. The forged note has a time long before the creation of version 2. That is
// impossible, so the wait must begin with the creation of version 2, the earliest possible time. The wait is
// then too short by the time from the creation to the fence. That cannot be helped, because Vault does not
// tell the true time of the fence.
func TestRetireWithForgedFence(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	created := f.now
	f.advance(delay)
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	f.forgeFence("es", 2, f.now.Add(-24*time.Hour))

	p := f.planRetire(keyadmin.RetireOptions{})
	// The refusal says that tokens of version 1 are still valid, and when the last of them expires.
	f.wantRefusals(p, "live tokens of version 1 die: the last of them is over at "+created.Add(retireWait).Format("2006-01-02 15:04:05"))
	if notes := strings.Join(p.Notes, "\n"); !strings.Contains(notes, "before version 2 was made") {
		t.Errorf("notes: %s", notes)
	}

	f.advance(retireWait - delay) // now retireWait has passed since the creation of version 2, but not since the fence
	f.wantNoRefusals(f.planRetire(keyadmin.RetireOptions{}))
}

// TestTrimWithForgedRetirement: a forged time of the retirement must not shorten the wait before a trim.
//
// The retirement of version 1 is the rise of min_decryption_version to 2. The trim, which deletes
// version 1, has to wait for some time after the retirement. The forged note in Redis has a time long
// before the creation of version 2. That is impossible, so the creation of version 2 must count as the
// time of the retirement.
func TestTrimWithForgedRetirement(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	created := f.now
	f.advance(delay)
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.forgeRetirement("es", 2, f.now.Add(-24*time.Hour))

	p := f.planTrim()
	f.wantRefusals(p, "version 1: first seen retired at "+created.Format("2006-01-02 15:04:05"))
	if notes := strings.Join(p.Notes, "\n"); !strings.Contains(notes, "before version 2 was made") {
		t.Errorf("notes: %s", notes)
	}
}

// TestRotateWithForgedRevocation: a revocation with Rotate must add a version, whatever times the
// revoked list in Redis has.
//
// Only the operator can say that an earlier run of the same revocation has already added a version. For
// that, the operator sets Suspects.Above. The revoked list must not decide it, because somebody who can
// write to Redis can forge the entries.
//
// The test does not set Above. The ring has versions 1 to 3, and the test revokes version 2. The forged
// entry says that version 2 was revoked a day ago. Version 3 is younger, so it looks like a version that
// an earlier run has added. The revocation must add version 4 all the same, and version 4 must sign.
func TestRotateWithForgedRevocation(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	f.redis.revoked[f.kid("es", 2)] = redisstate.Revocation{Ring: "es", Version: 2, At: f.now.Add(-24 * time.Hour)}
	// Suspects names the version to revoke. Rotate demands that a new version signs next.
	_, out, err := f.revoke(keyadmin.Suspects{Version: 2, Rotate: true})
	if err != nil {
		t.Fatal(err)
	}
	wantSigns(t, out, "es", 4)
}

// TestTimesOutOfRange puts impossible times into Redis: one in 1970, before Vault existed, and two
// that are more than a year ahead. They must be listed as not known.
func TestTimesOutOfRange(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("es", signer.ES256), ringOf("hs", signer.HS256))
	for _, at := range []time.Time{time.UnixMilli(0), time.UnixMilli(1 << 60), f.now.AddDate(2, 0, 0)} {
		f.redis.revoked[foreign] = redisstate.Revocation{At: at} // foreign is a kid that no ring has
		f.forgeCreation("hs", 1, at)
		f.redis.uses[f.kid("es", 1)] = redisstate.KIDUse{Issued: 1, LastIssued: at}
		listing := f.list()
		listed := map[string]time.Time{
			"the revocation":         listing.Revoked[0].At.Time,
			"the creation of hs 1":   findVersion(t, listing, "hs", 1).CreatedAt.Time,
			"the last token of es 1": findVersion(t, listing, "es", 1).Usage.LastIssued.Time,
		}
		for what, got := range listed {
			if !got.IsZero() {
				t.Errorf("Redis says %v, and the time of %s is listed as %v, want none", at, what, got)
			}
		}
	}
}
