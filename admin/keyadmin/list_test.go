package keyadmin_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/redis/redisstate"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/lifecycle"
)

func findVersion(t *testing.T, listing *keyadmin.Listing, ring string, number int) keyadmin.VersionListing {
	t.Helper()
	for _, r := range listing.Rings {
		for _, v := range r.Versions {
			if r.Name == ring && v.Version == number {
				return v
			}
		}
	}
	t.Fatalf("no version %d of ring %s in %+v", number, ring, listing)
	return keyadmin.VersionListing{}
}

// wantVersion is the expected row for a version. Wherever a time is zero or only planned,
// the listing must give a reason.
type wantVersion struct {
	state                            lifecycle.State
	signsFrom, signsUntil, retiresAt keyadmin.Estimate
}

func (f *fixture) wantListed(number int, want wantVersion) {
	f.t.Helper()
	v := findVersion(f.t, f.list(), "es", number)
	if v.State != want.state || v.KID != f.kid("es", number) {
		f.t.Errorf("version %d: got state %s, kid %s; want state %s, kid %s", number, v.State, v.KID, want.state, f.kid("es", number))
	}
	for _, event := range []struct {
		name      string
		got, want keyadmin.Estimate
	}{
		{"signs from", v.SignsFrom, want.signsFrom},
		{"signs until", v.SignsUntil, want.signsUntil},
		{"retires at", v.RetiresAt, want.retiresAt},
	} {
		if !event.got.At.Equal(event.want.At) || event.got.Planned != event.want.Planned {
			f.t.Errorf("version %d, %s: got %+v, want %+v", number, event.name, event.got, event.want)
		}
		needsReason := event.want.At.IsZero() || event.want.Planned
		if hasReason := event.got.Reason != ""; hasReason != needsReason {
			f.t.Errorf("version %d, %s: got %+v, want non-empty reason = %v", number, event.name, event.got, needsReason)
		}
	}
}

func TestListAcrossLifecycle(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	at := func(at time.Time) keyadmin.Estimate { return keyadmin.Estimate{At: at} }
	planned := func(at time.Time) keyadmin.Estimate { return keyadmin.Estimate{At: at, Planned: true} }

	// Version 1 is the only version, and is due for rotation in a minute.
	firstCreated := f.now.Add(-time.Hour)
	f.advance(-time.Minute)
	f.wantListed(1, wantVersion{state: lifecycle.Active, signsFrom: at(firstCreated), signsUntil: planned(firstCreated.Add(period + delay))})

	// The rotation is overdue, so there is no way to tell when version 1 will stop signing.
	f.advance(time.Minute)
	f.wantListed(1, wantVersion{state: lifecycle.Active, signsFrom: at(firstCreated)})

	// Version 2 is published.
	f.vault.Rotate("es")
	secondCreated := f.now
	secondSigns := secondCreated.Add(delay)
	thirdSigns := secondCreated.Add(period + delay)
	f.advance(time.Minute)
	f.wantListed(2, wantVersion{state: lifecycle.Published, signsFrom: at(secondSigns), signsUntil: planned(thirdSigns)})
	deactivationDue := secondSigns.Add(interval + skew) // by then, every replica signs with version 2
	f.wantListed(1, wantVersion{
		state: lifecycle.Active, signsFrom: at(firstCreated), signsUntil: at(secondSigns), retiresAt: planned(deactivationDue.Add(retireWait)),
	})

	// Version 2 is now signing. Version 1's deactivation is overdue, so the wait before its
	// retirement can start no earlier than now.
	f.advance(delay)
	f.wantListed(2, wantVersion{state: lifecycle.Active, signsFrom: at(secondSigns), signsUntil: planned(thirdSigns)})
	f.wantListed(1, wantVersion{
		state: lifecycle.Retiring, signsFrom: at(firstCreated), signsUntil: at(secondSigns), retiresAt: planned(f.now.Add(retireWait)),
	})

	// Once version 1 is deactivated, its retirement time no longer changes.
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	deactivatedAt := f.now.Add(recordDelay)
	wantRetiring := wantVersion{state: lifecycle.Retiring, signsFrom: at(firstCreated), signsUntil: at(secondSigns), retiresAt: at(deactivatedAt.Add(retireWait))}
	f.wantListed(1, wantRetiring)
	f.advance(time.Hour)
	f.wantListed(1, wantRetiring)

	// Retire version 1, then trim it.
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	retired := findVersion(t, f.list(), "es", 1)
	expect.Equal(t, "State", retired.State, lifecycle.Retired)
	expect.Equal(t, "KID", retired.KID, "")
	expect.Equal(t, "SignsFrom is zero", retired.SignsFrom.At.IsZero(), true)
	f.trim(2)
	if v := findVersion(t, f.list(), "es", 1); v.State != lifecycle.Trimmed {
		t.Errorf("got %+v, want version 1 trimmed", v)
	}
}

func (f *fixture) trim(minAvailable int) {
	f.t.Helper()
	parameters := map[string]string{"min_available_version": fmt.Sprint(minAvailable)}
	if _, err := f.vault.Write(f.t.Context(), "transit/keys/es/trim", parameters, nil); err != nil {
		f.t.Fatal(err)
	}
}

// A ring's only version starts signing as soon as it is created.
func TestListFirstVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.SetCreationTime("es", 1, f.now)
	for _, age := range []time.Duration{0, 2 * delay} {
		f.advance(age)
		v := findVersion(t, f.list(), "es", 1)
		if v.State != lifecycle.Active || !v.SignsFrom.At.Equal(v.CreatedAt.Time) {
			t.Errorf("at age %v: got %+v, want active since creation", age, v)
		}
	}
}

// Raising min_encryption_version can make a version start signing before its publish_delay
// has elapsed. Listings must report that moment as the version's activation time, even
// after the delay has passed.
func TestListPromotedVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.advance(time.Minute)
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.syncRedis()
	promotedAt := f.now.Add(recordDelay)
	f.advance(2 * delay)
	if v := findVersion(t, f.list(), "es", 2); !v.SignsFrom.At.Equal(promotedAt) {
		t.Errorf("got SignsFrom %+v, want %v", v.SignsFrom, promotedAt)
	}
}

// The listing flags a signing version that exceeds an age limit. The first limit is the
// rotation period plus one keeper interval and 10 minutes of slack. The second is two
// years.
func TestListAgeLimits(t *testing.T) {
	t.Parallel()
	const rotationLimit = period + interval + 10*time.Minute
	const twoYears = 17520 * time.Hour

	for _, c := range []struct {
		age       time.Duration
		wantLimit lifecycle.AgeLimit
	}{
		{age: rotationLimit, wantLimit: lifecycle.NoLimit},
		{age: rotationLimit + time.Second, wantLimit: lifecycle.RotationPeriodLimit},
		{age: twoYears, wantLimit: lifecycle.RotationPeriodLimit},
		{age: twoYears + time.Second, wantLimit: lifecycle.CryptoperiodLimit},
	} {
		f := newFixture(t)
		f.vault.SetCreationTime("es", 1, f.now.Add(-c.age))

		v := findVersion(t, f.list(), "es", 1)
		if *v.Age != keyadmin.Seconds(c.age) {
			t.Errorf("got age %v, want %v", time.Duration(*v.Age), c.age)
		}
		if v.ExceededLimit != c.wantLimit {
			t.Errorf("at age %v: got limit %q, want %q", c.age, v.ExceededLimit, c.wantLimit)
		}

		f.vault.Rotate("es")
		f.advance(delay)
		if v := findVersion(t, f.list(), "es", 1); v.State != lifecycle.Retiring || v.ExceededLimit != lifecycle.NoLimit {
			t.Errorf("got %+v, want a retiring version with no limit exceeded", v)
		}
	}
}

// While the next version is published but not yet signing, it is normal for the signing
// version to be older than the rotation period. The listing must not flag it.
func TestListHealthyRotation(t *testing.T) {
	t.Parallel()
	f := newFixture(t) // version 1 is one rotation period old
	f.vault.Rotate("es")
	f.advance(delay - time.Second)
	if v := findVersion(t, f.list(), "es", 1); v.State != lifecycle.Active || v.ExceededLimit != lifecycle.NoLimit {
		t.Errorf("got %+v, want version 1 active with no limit exceeded", v)
	}
	f.advance(20 * time.Minute) // version 2 is now signing, and version 1 is due for deactivation
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	if v := findVersion(t, f.list(), "es", 2); v.State != lifecycle.Active || v.ExceededLimit != lifecycle.NoLimit {
		t.Errorf("got %+v, want version 2 active with no limit exceeded", v)
	}
}

// Versions 1 and 2 are revoked. Because no other version can sign, version 3 must be active
// even though its publish_delay has not elapsed.
func TestListRevoked(t *testing.T) {
	t.Parallel()
	f := newThreeVersionFixture(t)
	kid2, kid1 := f.kid("es", 2), f.kid("es", 1)
	f.cfg.RevokedKIDs = []string{kid1, unknownKID}
	f.redis.Revoked.Set(kid2, redisstate.Revocation{Ring: "es", Version: 2, At: f.now})
	f.redis.Revoked.Set(unknownKID, redisstate.Revocation{Ring: "\x1b[31mfrom another program"}) // not a configured ring

	listing := f.list()
	for number, want := range map[int]lifecycle.State{1: lifecycle.Revoked, 2: lifecycle.Revoked, 3: lifecycle.Active} {
		if v := findVersion(t, listing, "es", number); v.State != want {
			t.Errorf("version %d: want state %s, got %+v", number, want, v)
		}
	}
	want := map[string]keyadmin.RevokedKID{
		kid1:       {KID: kid1, Lists: []string{"config"}, ListedBy: "es"},
		kid2:       {KID: kid2, Ring: "es", Version: 2, At: keyadmin.Timestamp{Time: f.now}, Lists: []string{"redis"}, ListedBy: "es"},
		unknownKID: {KID: unknownKID, Lists: []string{"config", "redis"}},
	}
	for _, r := range listing.Revoked {
		expect.Equal(t, "revoked kid "+r.KID, r, want[r.KID])
		expect.Equal(t, "time zone of "+r.KID, r.At.Location().String(), want[r.KID].At.Location().String())
		delete(want, r.KID)
	}
	if len(want) > 0 || len(listing.Revoked) != 3 {
		t.Errorf("the revocation list is missing %v: %+v", want, listing.Revoked)
	}
	if newest := listing.Revoked[len(listing.Revoked)-1]; newest.KID != kid2 { // only this entry has a timestamp
		t.Errorf("got last entry %+v, want the entry for version 2", newest)
	}
}

// Vault does not report creation times for HS256 versions, so the listing shows the time at
// which each version was first seen instead.
func TestListSymmetric(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("hs", signer.HS256))
	firstSeen := f.now.Add(-time.Hour) // when newFixture first saw version 1
	f.vault.Rotate("hs")
	listing := f.list()
	v := findVersion(t, listing, "hs", 1)
	expect.Equal(t, "State", v.State, lifecycle.Retiring)
	expect.Equal(t, "KID", v.KID, f.firstHMACKID())
	if v.PublicKey != nil {
		t.Errorf("got the public key %v, want none", v.PublicKey)
	}
	if !v.CreatedAt.Equal(firstSeen) || !v.SignsUntil.At.Equal(f.now) {
		t.Errorf("want a version that was created at %v and signs until %v, got %+v", firstSeen, f.now, v)
	}
	if v := findVersion(t, listing, "hs", 2); v.State != lifecycle.Active || !v.SignsFrom.At.Equal(f.now) {
		t.Errorf("got %+v, want version 2 active since creation", v)
	}
	kid := f.firstHMACKID()
	f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2}) // the kid must now come from Redis
	if v := findVersion(t, f.list(), "hs", 1); v.KID != kid {
		t.Errorf("version 1: got kid %q, want %q", v.KID, kid)
	}
}

// When Redis is down, values that are stored only there must be omitted, and either the row
// or a note must give the reason.
func TestListWithoutRedis(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("es", signer.ES256), ringConfig("hs", signer.HS256))
	f.vault.Rotate("es")
	f.vault.Rotate("hs")
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	f.redis.Fail(errDown)
	listing := f.list()

	es := findVersion(t, listing, "es", 1)
	if es.Usage != nil {
		t.Errorf("got the counters %+v, want none", es.Usage)
	}
	expect.Equal(t, "RetiresAt is zero", es.RetiresAt.At.IsZero(), true)
	if es.RetiresAt.Reason == "" {
		t.Error("RetiresAt has no reason")
	}

	hs := findVersion(t, listing, "hs", 2)
	if hs.State != lifecycle.Active || hs.KID == "" {
		t.Errorf("got %+v, want an active HS256 version with a kid", hs)
	}
	if !hs.CreatedAt.IsZero() || hs.SignsFrom.Reason == "" {
		t.Errorf("got %+v, want no creation time and a reason instead of an activation time", hs)
	}

	notes := fmt.Sprint(listing.Notes)
	if n := strings.Count(notes, errDown.Error()); n != 1 {
		t.Errorf("the notes report the outage %d times, want once:\n%s", n, notes)
	}
	for _, want := range []string{"the revocation list is unavailable", "usage counters, timestamps", "assuming a token lifetime of 12h"} {
		if !strings.Contains(notes, want) {
			t.Errorf("the notes do not contain %q:\n%s", want, notes)
		}
	}
}

func TestListOneRing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("a", signer.ES256), ringConfig("b", signer.EdDSA))
	if !f.list().Complete {
		t.Error("both rings are listed, but the listing is not complete")
	}
	listing, err := f.operator().List(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	if len(listing.Rings) != 1 {
		t.Fatalf("got %d rings, want 1", len(listing.Rings))
	}
	expect.Equal(t, "ring", listing.Rings[0].Name, "b")
	expect.Equal(t, "Complete", listing.Complete, false)
	if _, err := f.operator().List(t.Context(), "c"); !errors.Is(err, keyadmin.ErrInvalidArgument) {
		t.Errorf("unknown ring: got %v, want ErrInvalidArgument", err)
	}
	if _, err := f.operator().List(t.Context(), "\u0430"); err == nil || !strings.Contains(err.Error(), "U+0430") {
		t.Errorf("lookalike ring: got %v, want an error that names U+0430", err)
	}
	f.vault.DeleteKey("a")
	listing, err = f.operator().List(t.Context(), "")
	if err == nil || !strings.Contains(err.Error(), `ring "a"`) {
		t.Fatalf("got %v, want an error about ring a", err)
	}
	expect.Equal(t, "rings listed despite the error", len(listing.Rings), 1)
}

// The data in Redis describes the replicas' keys, so listing the rings of a different Vault
// must not write to Redis.
func TestListOtherVault(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringConfig("es", signer.ES256), ringConfig("hs", signer.HS256))
	f.cfg.OtherVault = true

	// Clear what newFixture recorded, so that any new writes can be detected.
	f.redis.FirstSeen.Clear()
	f.redis.Deactivations.Clear()
	f.redis.KIDs.Clear()

	f.list()
	if n := f.redis.FirstSeen.Len() + f.redis.Deactivations.Len() + f.redis.KIDs.Len(); n > 0 {
		t.Errorf("the listing wrote %d entries to Redis", n)
	}
}

func TestListUsageCounters(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	use := redisstate.KIDUse{Issued: 1, Introspected: 2, Fetched: 3, LastIssued: f.now}
	f.redis.Uses.Set(f.kid("es", 1), use)
	f.vault.Rotate("es")
	listing := f.list()
	want := keyadmin.Usage{Issued: 1, Introspected: 2, Fetched: 3, LastIssued: keyadmin.Timestamp{Time: f.now}}
	if v := findVersion(t, listing, "es", 1); v.Usage == nil || *v.Usage != want {
		t.Errorf("got %+v, want %+v", v.Usage, want)
	}
	if v := findVersion(t, listing, "es", 2); v.Usage == nil || *v.Usage != (keyadmin.Usage{}) {
		t.Errorf("unused version: got %+v, want zeros", v.Usage)
	}
}

// The times that `signet keys list` shows must match those on the status page, which uses
// [lifecycle.RingState.Forecast]. The test compares them over six rotations.
func TestListAgreesWithStatus(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var observations lifecycle.Observations
	var deactivatedAt time.Time // as seen by the status page
	for end := f.now.Add(6 * period); f.now.Before(end); f.advance(time.Minute) {
		ring := ringFromListing(f.list())
		observations.Observe(ring, f.now, f.now)
		steps := (&lifecycle.RingState{Ring: ring, Policy: policy, Now: f.now, Observations: &observations}).Plan(0)
		if step := firstDue(steps, f.now); step != nil {
			f.runKeeperStep(*step, ring)
			if step.Kind == lifecycle.Deactivate {
				deactivatedAt = f.now
			}
		}

		listing := f.list()
		ring = ringFromListing(listing)
		forecast := map[int]lifecycle.Timeline{}
		pageState := lifecycle.RingState{Ring: ring, Policy: policy, Now: f.now}
		if !deactivatedAt.IsZero() {
			pageState.DeactivatedAt = func(int) lifecycle.Estimate { return lifecycle.Estimate{At: deactivatedAt} }
		}
		for _, times := range pageState.Forecast() {
			forecast[times.Version] = times
		}
		for _, v := range listing.Rings[0].Versions {
			if v.State == lifecycle.Retired {
				continue
			}
			for entry, times := range map[string]struct{ listed, forecast time.Time }{
				"signs from":  {v.SignsFrom.At, forecast[v.Version].Activates},
				"signs until": {v.SignsUntil.At, forecast[v.Version].Superseded},
				"retires at":  {v.RetiresAt.At, forecast[v.Version].Retires},
			} {
				if times.listed.IsZero() { // the listing gives a reason instead of a time
					continue
				}
				// Forecast assumes that each step runs as soon as it is due. However, this
				// test runs steps up to a minute late, and recordDelay is added to the
				// deactivation times in Redis.
				const tolerance = time.Minute + recordDelay
				if times.listed.Sub(times.forecast).Abs() > tolerance {
					t.Errorf("at %v, version %d, %s: listing has %v, forecast has %v", f.now, v.Version, entry, times.listed, times.forecast)
				}
			}
		}
	}
	if latest := f.state("es").Latest; latest < 6 {
		t.Errorf("got %d versions, want at least 6", latest)
	}
}

func ringFromListing(listing *keyadmin.Listing) lifecycle.Ring {
	ring := listing.Rings[0].Ring
	ring.Versions = nil
	for _, v := range slices.Backward(listing.Rings[0].Versions) { // listed newest first
		if v.State != lifecycle.Retired {
			ring.Versions = append(ring.Versions, lifecycle.Version{Number: v.Version, CreatedAt: v.CreatedAt.Time})
		}
	}
	return ring
}

func firstDue(steps []lifecycle.Step, now time.Time) *lifecycle.Step {
	for i := range steps {
		if !steps[i].Due.After(now) {
			return &steps[i]
		}
	}
	return nil
}

func (f *fixture) runKeeperStep(step lifecycle.Step, ring lifecycle.Ring) {
	f.t.Helper()
	switch step.Kind {
	case lifecycle.Rotate:
		f.vault.Rotate("es")
	case lifecycle.Deactivate:
		f.setMinimums("es", minimums{MinDec: ring.MinLive(), MinEnc: step.Version})
	case lifecycle.Retire:
		f.setMinimums("es", minimums{MinDec: step.Version, MinEnc: ring.MinEncryption})
	case lifecycle.RetireAgain, lifecycle.Trim:
		f.t.Fatalf("unexpected step %+v", step)
	}
}
