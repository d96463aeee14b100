package keeper_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/keeper"
	"signet/vaultkeys/sharedtest"
)

// The keeper reads HS256 kids from Redis. It must not raise min_encryption_version to
// version 2, which is revoked, but must raise it to version 3. Once all three versions are
// revoked, the round must fail.
func TestMinimumSkipsRevokedHMACVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newRingConfig("hs", signer.HS256))
	one, two, three := sharedtest.KID("one"), sharedtest.KID("two"), sharedtest.KID("three")
	f.redis.KIDs.Set("hs", 1, one)
	f.redis.KIDs.Set("hs", 2, two)
	f.adjustConfig = func(c *keeper.Config) {
		c.Revoked = vaultkeys.NewRevokedKIDs(nil, []string{two, ""}) // "" must not match unknown kids
	}
	k := f.newKeeper(f.vault)
	f.vault.Rotate("hs")
	f.runFor(k, 10*interval)
	f.wantState("hs", state{Latest: 2, MinDec: 1})

	f.vault.Rotate("hs") // version 3's kid is not recorded yet
	checkDelayAfterExternalChange(t, "deactivated", f.runUntilChange(k, "hs", time.Hour), interval+skew)
	f.wantState("hs", state{Latest: 3, MinDec: 1, MinEnc: 3})

	f.adjustConfig = func(c *keeper.Config) {
		c.Revoked = vaultkeys.NewRevokedKIDs(nil, []string{one, two, three})
	}
	f.redis.KIDs.Set("hs", 3, three)
	if err := f.newKeeper(f.vault).Round(t.Context()); err == nil || !strings.Contains(err.Error(), "no version is eligible to sign") {
		t.Errorf("Round() with all versions revoked = %v, want a 'no version is eligible to sign' error", err)
	}
}

// While the keeper cannot read the kids recorded in Redis, it must not change the HS256
// ring. The ES256 ring does not depend on those kids and must still be rotated.
func TestHMACRequiresRecordedKIDs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newRingConfig("hs", signer.HS256), newRingConfig("es", signer.ES256))
	f.redis.KIDs.Fail(errInjected)
	k := f.newKeeper(f.vault)
	f.vault.Rotate("hs")
	f.Advance(period)
	for range 5 {
		if err := k.Round(t.Context()); !errors.Is(err, errInjected) {
			t.Fatalf("Round: %v", err)
		}
		f.Advance(interval)
	}
	f.wantState("hs", state{Latest: 2, MinDec: 1})
	f.wantState("es", state{Latest: 2, MinDec: 1})
	if reason := failureReason(t, f); reason != "redis" {
		t.Errorf("failure reason = %q, want redis", reason)
	}
	if n := strings.Count(f.log.String(), "what=kids"); n != 1 {
		t.Errorf("outage logged %d times, want once:\n%s", n, f.log)
	}

	f.redis.KIDs.Fail(nil)
	f.runFor(k, 3*interval)
	f.wantState("hs", state{Latest: 2, MinDec: 1, MinEnc: 2})
}

// An HS256 key has been recreated, but Redis still holds the old key's first-seen times for
// versions 1 to 6. New versions with those numbers look old and are rotated immediately,
// which is harmless. Deactivation must still wait for replicas to read the new version, and
// retirement must wait for old tokens to expire. The normal schedule resumes with version
// 7.
func TestReusedHMACVersionNumbersAreSafe(t *testing.T) {
	t.Parallel()
	const numReused = 6
	f := newFixture(t, newRingConfig("hs", signer.HS256))
	for n := 1; n <= numReused; n++ {
		f.redis.FirstSeen.Set("hs", n, f.Now().Add(-1000*time.Hour))
	}

	k := f.newKeeper(f.vault)
	start := f.Now()
	created := map[int]time.Time{1: start} // by version
	deactivated := map[int]time.Time{}     // when min_encryption_version reached each version
	before := f.state("hs")
	for before.Latest <= numReused {
		if f.Now().Sub(start) > 24*time.Hour {
			t.Fatalf("after a day the ring is still %+v\n%s", before, f.log)
		}
		f.runFor(k, interval)
		after := f.state("hs")
		for n := before.Latest + 1; n <= after.Latest; n++ {
			created[n] = f.Now()
		}
		if v := after.MinEnc; v > before.MinEnc {
			deactivated[v] = f.Now()
			if age := f.Now().Sub(created[v]); age < interval+skew {
				t.Errorf("min_encryption_version reached version %d only %v after its creation, too soon for all replicas to have read it", v, age)
			}
		}
		if v := after.MinDec; v > max(1, before.MinDec) {
			if wait := f.Now().Sub(deactivated[v]); wait < retirementDelay {
				t.Errorf("versions below %d retired %v after deactivation, want at least %v", v, wait, retirementDelay)
			}
		}
		// The keeper does not rotate while three versions are live (unretired).
		if live := after.Latest - max(1, after.MinDec) + 1; live > 3 {
			t.Errorf("%d versions are live, want at most 3: %+v", live, after)
		}
		before = after
	}

	// Version 7 is the first version without a stale entry in Redis.
	for f.state("hs").Latest == before.Latest {
		f.runFor(k, interval)
	}
	checkDelay(t, "rotated", f.Now().Sub(created[before.Latest]), period)
}
