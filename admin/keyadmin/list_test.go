package keyadmin_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/internal/redisstate"
	"signet/signer"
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

// A time that is left out must be missing in the listing too, with a reason.
type wantVersion struct {
	state                            lifecycle.State
	signsFrom, signsUntil, retiresAt keyadmin.Estimate
}

func (f *fixture) wantListed(number int, want wantVersion) {
	f.t.Helper()
	v := findVersion(f.t, f.list(), "es", number)
	if v.State != want.state || v.KID != f.kid("es", number) {
		f.t.Errorf("version %d: state %s, kid %s, want state %s, kid %s", number, v.State, v.KID, want.state, f.kid("es", number))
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
			f.t.Errorf("version %d, %s: %+v, want %+v", number, event.name, event.got, event.want)
		}
		needsReason := event.want.At.IsZero() || event.want.Planned
		if hasReason := event.got.Reason != ""; hasReason != needsReason {
			f.t.Errorf("version %d, %s: %+v, want a reason: %v", number, event.name, event.got, needsReason)
		}
	}
}

func TestListThroughALife(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	at := func(at time.Time) keyadmin.Estimate { return keyadmin.Estimate{At: at} }
	planned := func(at time.Time) keyadmin.Estimate { return keyadmin.Estimate{At: at, Planned: true} }

	// Version 1 is alone, and its rotation is due in a minute. newFixture created it an hour ago,
	// which is the rotation period.
	firstCreated := f.now.Add(-time.Hour)
	f.advance(-time.Minute)
	f.wantListed(1, wantVersion{state: lifecycle.Active, signsFrom: at(firstCreated), signsUntil: planned(firstCreated.Add(period + delay))})

	// The rotation is due, but nobody rotates. So it is not known when version 1 stops signing.
	f.advance(time.Minute)
	f.wantListed(1, wantVersion{state: lifecycle.Active, signsFrom: at(firstCreated)})

	// Version 2 is published.
	f.vault.Rotate("es")
	secondCreated := f.now
	secondSigns := secondCreated.Add(delay)
	thirdSigns := secondCreated.Add(period + delay)
	f.advance(time.Minute)
	f.wantListed(2, wantVersion{state: lifecycle.Published, signsFrom: at(secondSigns), signsUntil: planned(thirdSigns)})
	fenceDue := secondSigns.Add(interval + skew) // by then every replica signs with version 2
	f.wantListed(1, wantVersion{
		state: lifecycle.Active, signsFrom: at(firstCreated), signsUntil: at(secondSigns), retiresAt: planned(fenceDue.Add(retireWait)),
	})

	// Version 2 signs. Its fence is overdue, so the wait until the retirement of version 1 begins at
	// the present time at the earliest.
	f.advance(delay)
	f.wantListed(2, wantVersion{state: lifecycle.Active, signsFrom: at(secondSigns), signsUntil: planned(thirdSigns)})
	f.wantListed(1, wantVersion{
		state: lifecycle.Retiring, signsFrom: at(firstCreated), signsUntil: at(secondSigns), retiresAt: planned(f.now.Add(retireWait)),
	})

	// The fence. From then on the time of the retirement is fixed.
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	fenced := f.now.Add(noteDelay)
	retiring := wantVersion{state: lifecycle.Retiring, signsFrom: at(firstCreated), signsUntil: at(secondSigns), retiresAt: at(fenced.Add(retireWait))}
	f.wantListed(1, retiring)
	f.advance(time.Hour)
	f.wantListed(1, retiring)

	// The retirement and the trim.
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	if v := findVersion(t, f.list(), "es", 1); v.State != lifecycle.Retired || v.KID != "" || !v.SignsFrom.At.IsZero() {
		t.Errorf("want version 1 retired, without kid and times, got %+v", v)
	}
	f.trim(2)
	if v := findVersion(t, f.list(), "es", 1); v.State != lifecycle.Trimmed {
		t.Errorf("want version 1 trimmed, got %+v", v)
	}
}

func (f *fixture) trim(minAvailable int) {
	f.t.Helper()
	parameters := map[string]string{"min_available_version": fmt.Sprint(minAvailable)}
	if _, err := f.vault.Write(f.t.Context(), "transit/keys/es/trim", parameters, nil); err != nil {
		f.t.Fatal(err)
	}
}

// TestListFirstVersion: it signs from its creation on, because the ring has no other version.
func TestListFirstVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.SetCreationTime("es", 1, f.now)
	for _, age := range []time.Duration{0, 2 * delay} {
		f.advance(age)
		v := findVersion(t, f.list(), "es", 1)
		if v.State != lifecycle.Active || !v.SignsFrom.At.Equal(v.CreatedAt.Time) {
			t.Errorf("at the age of %v: want an active version that signs since its creation, got %+v", age, v)
		}
	}
}

// TestListPromotedVersion: if min_encryption_version rose to a version before the end of its publish_delay,
// the version signs from that moment on, also in a later listing.
func TestListPromotedVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.advance(time.Minute)
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.noteInRedis()
	promoted := f.now.Add(noteDelay)
	f.advance(2 * delay)
	if v := findVersion(t, f.list(), "es", 2); !v.SignsFrom.At.Equal(promoted) {
		t.Errorf("signs from %+v, want %v", v.SignsFrom, promoted)
	}
}

// The first limit is the rotation period, plus a keeper's interval and 10 minutes by which a rotation may be
// late.
func TestListAges(t *testing.T) {
	t.Parallel()
	const rotationLimit = period + interval + 10*time.Minute
	const twoYears = 17520 * time.Hour
	for _, c := range []struct {
		age  time.Duration
		over lifecycle.AgeLimit
	}{
		{age: rotationLimit, over: lifecycle.NoLimit},
		{age: rotationLimit + time.Second, over: lifecycle.RotationPeriodLimit},
		{age: twoYears, over: lifecycle.RotationPeriodLimit},
		{age: twoYears + time.Second, over: lifecycle.CryptoperiodLimit},
	} {
		f := newFixture(t)
		f.vault.SetCreationTime("es", 1, f.now.Add(-c.age))
		v := findVersion(t, f.list(), "es", 1)
		if *v.Age != keyadmin.Seconds(c.age) {
			t.Errorf("the age is listed as %v, want %v", time.Duration(*v.Age), c.age)
		}
		if v.ExceededLimit != c.over {
			t.Errorf("at the age of %v the limit %q is exceeded, want %q", c.age, v.ExceededLimit, c.over)
		}
		f.vault.Rotate("es")
		f.advance(delay)
		if v := findVersion(t, f.list(), "es", 1); v.State != lifecycle.Retiring || v.ExceededLimit != lifecycle.NoLimit {
			t.Errorf("version 1 does not sign any more, so its age exceeds no limit; got %+v", v)
		}
	}
}

// TestListHealthyRotation: while the next version is published, the one that signs is older than the rotation
// period, which is normal.
func TestListHealthyRotation(t *testing.T) {
	t.Parallel()
	f := newFixture(t) // with version 1, as old as the rotation period
	f.vault.Rotate("es")
	f.advance(delay - time.Second)
	if v := findVersion(t, f.list(), "es", 1); v.State != lifecycle.Active || v.ExceededLimit != lifecycle.NoLimit {
		t.Errorf("want version 1 active, and no limit exceeded; got %+v", v)
	}
	f.advance(20 * time.Minute) // version 2 signs, and its fence has come
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	if v := findVersion(t, f.list(), "es", 2); v.State != lifecycle.Active || v.ExceededLimit != lifecycle.NoLimit {
		t.Errorf("want version 2 active, and no limit exceeded; got %+v", v)
	}
}

// TestListRevoked: version 3 must be active, although its publish_delay is not over, because no other version
// may sign.
func TestListRevoked(t *testing.T) {
	t.Parallel()
	f := threeVersions(t)
	two, one := f.kid("es", 2), f.kid("es", 1)
	f.cfg.RevokedKIDs = []string{one, foreign}
	f.redis.revoked[two] = redisstate.Revocation{Ring: "es", Version: 2, At: f.now}
	f.redis.revoked[foreign] = redisstate.Revocation{Ring: "\x1b[31mof another program"} // a ring that the configuration lacks
	listing := f.list()
	for number, want := range map[int]lifecycle.State{1: lifecycle.Revoked, 2: lifecycle.Revoked, 3: lifecycle.Active} {
		if v := findVersion(t, listing, "es", number); v.State != want {
			t.Errorf("version %d: want state %s, got %+v", number, want, v)
		}
	}
	want := map[string]keyadmin.RevokedKID{
		one:     {KID: one, Lists: []string{"config"}, ListedBy: "es"},
		two:     {KID: two, Ring: "es", Version: 2, At: keyadmin.Timestamp{Time: f.now}, Lists: []string{"redis"}, ListedBy: "es"},
		foreign: {KID: foreign, Lists: []string{"config", "redis"}},
	}
	for _, r := range listing.Revoked {
		if !reflect.DeepEqual(r, want[r.KID]) {
			t.Errorf("%+v, want %+v", r, want[r.KID])
		}
		delete(want, r.KID)
	}
	if len(want) > 0 || len(listing.Revoked) != 3 {
		t.Errorf("the revoked list lacks %v: %+v", want, listing.Revoked)
	}
	if newest := listing.Revoked[len(listing.Revoked)-1]; newest.KID != two { // only this entry has a time
		t.Errorf("the last entry is %+v, want the newest, of version 2", newest)
	}
}

// TestListSymmetric: Vault tells no creation times of HS256 versions, so the times when they were first seen
// are listed instead.
func TestListSymmetric(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("hs", signer.HS256))
	first := f.now.Add(-time.Hour) // when newFixture created version 1, and Redis noted the time
	f.vault.Rotate("hs")
	listing := f.list()
	v := findVersion(t, listing, "hs", 1)
	if v.State != lifecycle.Retiring || v.KID != f.firstHMACKID() || v.PublicKey != nil {
		t.Errorf("want a retiring version with its kid and no public key, got %+v", v)
	}
	if !v.CreatedAt.Equal(first) || !v.SignsUntil.At.Equal(f.now) {
		t.Errorf("want creation at %v and the end of signing at %v, got %+v", first, f.now, v)
	}
	if v := findVersion(t, listing, "hs", 2); v.State != lifecycle.Active || !v.SignsFrom.At.Equal(f.now) {
		t.Errorf("want version 2 active since its creation, got %+v", v)
	}
	kid := f.firstHMACKID()
	f.setMinimums("hs", minimums{MinDec: 1, MinEnc: 2}) // Vault computes no kid below min_encryption_version, so it must come from Redis
	if v := findVersion(t, f.list(), "hs", 1); v.KID != kid {
		t.Errorf("the kid of version 1 is %q, want %q", v.KID, kid)
	}
}

// TestListWithoutRedis: values that only Redis knows must be missing, with the reason in the row or in a
// note.
func TestListWithoutRedis(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("es", signer.ES256), ringOf("hs", signer.HS256))
	f.vault.Rotate("es")
	f.vault.Rotate("hs")
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	f.redis.err = errDown
	listing := f.list()
	if v := findVersion(t, listing, "es", 1); v.Usage != nil || !v.RetiresAt.At.IsZero() || v.RetiresAt.Reason == "" {
		t.Errorf("want no counters, and a reason instead of the time of the retirement; got %+v", v)
	}
	hs := findVersion(t, listing, "hs", 2)
	if hs.State != lifecycle.Active || hs.KID == "" {
		t.Errorf("Vault tells that the HS256 version is active, and its kid; got %+v", hs)
	}
	if !hs.CreatedAt.IsZero() || hs.SignsFrom.Reason == "" {
		t.Errorf("want no creation time of the HS256 version, and a reason instead of the begin of signing; got %+v", hs)
	}
	notes := strings.Join(listing.Notes, "\n")
	for _, want := range []string{
		"the revoked list is not known", "the counters of kids are not known", "when versions were first seen is not known",
		"count as living for 12h", "cannot be remembered",
	} {
		if !strings.Contains(notes, want) {
			t.Errorf("no note says %q:\n%s", want, notes)
		}
	}
}

func TestListOneRing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("a", signer.ES256), ringOf("b", signer.EdDSA))
	if !f.list().Complete {
		t.Error("both rings are listed, but the listing is not complete")
	}
	listing, err := f.operator().List(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	if len(listing.Rings) != 1 || listing.Rings[0].Name != "b" || listing.Complete {
		t.Errorf("want only ring b, in an incomplete listing; got %+v", listing)
	}
	if _, err := f.operator().List(t.Context(), "c"); !errors.Is(err, keyadmin.ErrInvalidArgument) {
		t.Errorf("there is no ring c: %v", err)
	}
	f.vault.DeleteKey("a")
	listing, err = f.operator().List(t.Context(), "")
	if err == nil || !strings.Contains(err.Error(), `ring "a"`) || len(listing.Rings) != 1 {
		t.Errorf("want ring b, and an error about ring a; got %+v, %v", listing, err)
	}
}

// TestListOfAnotherVault: the times and kids in Redis are those of the replicas' keys, so the listing of
// another Vault must write nothing there.
func TestListOfAnotherVault(t *testing.T) {
	t.Parallel()
	f := newFixture(t, ringOf("es", signer.ES256), ringOf("hs", signer.HS256))
	f.cfg.OtherVault = true

	// newFixture has noted the versions in Redis. These notes are deleted, so that a new one can be seen.
	clear(f.redis.firstSeen)
	clear(f.redis.fences)
	clear(f.redis.kids["hs"])

	f.list()
	if len(f.redis.firstSeen) > 0 || len(f.redis.fences) > 0 || len(f.redis.kids["hs"]) > 0 {
		t.Errorf("the listing was noted in Redis: %+v", f.redis)
	}
}

func TestListCounts(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	use := redisstate.KIDUse{Issued: 1, Introspected: 2, Fetched: 3, LastIssued: f.now}
	f.redis.uses[f.kid("es", 1)] = use
	f.vault.Rotate("es")
	listing := f.list()
	want := keyadmin.Usage{Issued: 1, Introspected: 2, Fetched: 3, LastIssued: keyadmin.Timestamp{Time: f.now}}
	if v := findVersion(t, listing, "es", 1); v.Usage == nil || *v.Usage != want {
		t.Errorf("got %+v, want %+v", v.Usage, want)
	}
	if v := findVersion(t, listing, "es", 2); v.Usage == nil || *v.Usage != (keyadmin.Usage{}) {
		t.Errorf("version 2 was never counted, want zeros, got %+v", v.Usage)
	}
}
