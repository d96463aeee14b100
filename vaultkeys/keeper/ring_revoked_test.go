package keeper_test

import (
	"strings"
	"testing"
	"time"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/keeper"
)

// An attacker with write access to Redis revokes every new version. Two keepers must
// replace the revoked versions promptly, but together they may add at most one version
// every 15 minutes and four versions per day.
func TestReplacesRevokedVersions(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	list := f.redis.Revoked
	list.Add(kidOf(t, f, "es", 1))
	f.adjustConfig = func(c *keeper.Config) { c.Revoked = vaultkeys.NewRevokedKIDs(list, nil) }
	keepers := []*keeper.Keeper{f.newKeeper(f.vault), f.newKeeper(f.vault)}
	f.Advance(20 * time.Minute)
	creationTimes := []time.Time{f.Now().Add(-20 * time.Minute)}
	wantAges := []time.Duration{ // age of each version when its successor is created
		20 * time.Minute, 15 * time.Minute, 15 * time.Minute, 24*time.Hour - 50*time.Minute, // four per day, including version 1
		20 * time.Minute, 15 * time.Minute, 15 * time.Minute, 24*time.Hour - 50*time.Minute,
	}

	// Rounds are further apart until a minute before a version is due. A keeper that would
	// act too early still does so in one of those rounds.
	untilNextRound := func() time.Duration {
		last := len(creationTimes) - 1
		due := creationTimes[last].Add(wantAges[last%len(wantAges)])
		return max(interval, min(5*time.Minute, due.Sub(f.Now())-time.Minute))
	}

	for start := f.Now(); f.Now().Sub(start) < 49*time.Hour; f.Advance(untilNextRound()) {
		for _, k := range keepers {
			_ = k.Round(t.Context()) // fails while rate limited
		}

		switch f.state("es").Latest {
		case len(creationTimes):
		case len(creationTimes) + 1:
			creationTimes = append(creationTimes, f.Now())
			list.Add(kidOf(t, f, "es", len(creationTimes)))
		default:
			t.Fatalf("several versions were added in one round: %+v", f.state("es"))
		}
	}

	if len(creationTimes) <= len(wantAges) {
		t.Fatalf("%d versions were created, want more than %d: %v\n%s", len(creationTimes), len(wantAges), creationTimes, f.log)
	}
	for i, want := range wantAges {
		if age := creationTimes[i+1].Sub(creationTimes[i]); age < want || age > want+interval {
			t.Errorf("version %d was created %v after its predecessor, want %v", i+2, age, want)
		}
	}
	if text := f.log.String(); !strings.Contains(text, "the keeper will add a new version at 2026-03-02T12:00:00Z") {
		t.Errorf("the log does not say when a version will be added:\n%s", text)
	}
}

// The signing version is revoked, and its predecessor is already deactivated. The keeper
// must add a version even though no rotation is due.
func TestReplacesRevokedSigningVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nonRotatingRing("es", signer.ES256))
	f.vault.Rotate("es")
	f.setMinimums("es", minimums{MinDec: 1, MinEnc: 2})
	f.adjustConfig = func(c *keeper.Config) { c.Revoked = vaultkeys.NewRevokedKIDs(nil, []string{kidOf(t, f, "es", 2)}) }
	f.Advance(15 * time.Minute)
	f.runRound(f.newKeeper(f.vault))
	f.wantState("es", state{Latest: 3, MinDec: 1, MinEnc: 2})
}

// If the newest version has the wrong key type, a new version would have the same type. The
// keeper therefore must not add a version to replace a revoked one.
func TestNoReplacementAfterWrongKeyType(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.RotateTo("es", "rsa-2048")
	f.adjustConfig = func(c *keeper.Config) { c.Revoked = vaultkeys.NewRevokedKIDs(nil, []string{kidOf(t, f, "es", 1)}) }
	f.Advance(time.Hour)
	if err := f.newKeeper(f.vault).Round(t.Context()); err == nil || !strings.Contains(err.Error(), "the newest version has the wrong type") {
		t.Errorf("got %v, want an error about the key type", err)
	}
	f.wantState("es", state{Latest: 2, MinDec: 1})
}
