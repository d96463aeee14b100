package keeper_test

import (
	"context"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/signer"
	"signet/testutil/realtest"
	"signet/vaultkeys"
	"signet/vaultkeys/keeper"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// If the ring changes between the two reads that precede a write, the keeper must drop the
// action that it planned after the first read.
func TestRereadsBeforeWrite(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		ring    vaultkeys.RingConfig
		prepare func(f *fixture)
		change  func(f *fixture)
		want    state
		writes  int
	}{
		"concurrent rotation": {
			ring:    newRingConfig("r", signer.ES256),
			prepare: func(*fixture) {},
			change:  func(f *fixture) { f.vault.Rotate("r") },
			want:    state{Latest: 2, MinDec: 1},
		},
		"min_encryption_version raised concurrently": {
			ring: nonRotatingRing("r", signer.ES256),
			prepare: func(f *fixture) {
				f.vault.Rotate("r")
				f.vault.Rotate("r")
			},
			change: func(f *fixture) { f.setMinimums("r", minimums{MinDec: 1, MinEnc: 3}) },
			want:   state{Latest: 3, MinDec: 1, MinEnc: 3},
		},
		"min_encryption_version lowered concurrently: the keeper restores it instead of retiring": {
			ring: nonRotatingRing("r", signer.ES256),
			prepare: func(f *fixture) {
				f.vault.Rotate("r")
				f.setMinimums("r", minimums{MinDec: 1, MinEnc: 2})
			},
			change: func(f *fixture) { f.setMinimums("r", minimums{MinDec: 1, MinEnc: 1}) },
			want:   state{Latest: 2, MinDec: 1, MinEnc: 2},
			writes: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, tc.ring)
			tc.prepare(f)
			k := f.newKeeper(f.vault)
			f.runRound(k)     // nothing is due yet
			f.Advance(period) // an action is now due

			reads := 0
			f.vault.Hook(func(_ context.Context, op, _ string) {
				if op != "read" {
					return
				}
				reads++
				if reads == 2 {
					tc.change(f)
				}
			})

			f.runRound(k)
			f.vault.Hook(nil)
			f.wantState("r", tc.want)

			writes := f.vault.Calls("write", "transit/keys/r/config") + f.vault.Calls("write", "transit/keys/r/rotate")
			if writes != tc.writes {
				t.Errorf("got %d writes, want %d\n%s", writes, tc.writes, f.log)
			}
		})
	}
}

// If reads never reflect the keeper's rotation, the keeper must assume for one minute (six
// rounds) that it is reading from a lagging standby. After that, it assumes that Vault was
// restored from a backup and rotates again.
func TestLaggingStandby(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	k := f.newKeeper(&laggingVault{ReadWriter: f.vault})
	f.Advance(period)
	for round := range 8 {
		f.runRound(k)
		if n := f.vault.Calls("write", "transit/keys/es/rotate"); n != 1 && round < 6 {
			t.Fatalf("got %d rotations after round %d, want one", n, round)
		}
		f.Advance(interval)
	}
	if n := f.vault.Calls("write", "transit/keys/es/rotate"); n != 2 {
		t.Errorf("got %d rotations, want a second after six rounds", n)
	}
}

// A laggingVault replays the first response for every read.
type laggingVault struct {
	transit.ReadWriter
	copyFirst func(out any)
}

func (v *laggingVault) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	if v.copyFirst == nil {
		meta, err := v.ReadWriter.Read(ctx, path, out)
		v.copyFirst = jsonCopier(out)
		return meta, err
	}
	v.copyFirst(out)
	return v.ReadWriter.Read(ctx, path, nil) // for the Date header
}

// In any interleaving of the keepers' requests, no minimum is lowered, no version is
// retired early, and old versions are eventually retired.
func TestLongConcurrentKeepers(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		f := newFixture(t, newRingConfig("r", rapid.SampledFrom([]signer.Algorithm{signer.EdDSA, signer.HS256}).Draw(rt, "alg")))
		keepers := make([]*keeper.Keeper, rapid.IntRange(2, 4).Draw(rt, "keepers"))
		for i := range keepers {
			keepers[i] = f.newKeeper(f.vault)
		}
		// Before each of keeper n's requests, keeper n+1 may run a whole round. The depth
		// variable holds the index of the keeper that is making the current request.
		depth := 0
		f.vault.Hook(func(ctx context.Context, _, _ string) {
			last := depth == len(keepers)-1
			if last || !rapid.Bool().Draw(rt, "interleave") {
				return
			}
			depth++
			defer func() { depth-- }()
			_ = keepers[depth].Round(ctx)
		})
		defer f.vault.Hook(nil)

		deactivatedAt := map[int]time.Time{} // when min_encryption_version reached or passed each version
		before := f.state("r")
		for range rapid.IntRange(20, 60).Draw(rt, "rounds") {
			f.Advance(time.Duration(rapid.IntRange(1, 300).Draw(rt, "seconds")) * time.Second)
			if rapid.IntRange(0, 9).Draw(rt, "event") == 0 {
				keepers[0] = f.newKeeper(f.vault) // simulate a restart
			}
			_ = keepers[0].Round(t.Context()) // only the ring's state matters
			after := f.state("r")
			// Two keepers may both raise min_encryption_version in one round.
			for version := before.MinEnc + 1; version <= after.MinEnc; version++ {
				deactivatedAt[version] = f.Now()
			}
			if after.MinDec < before.MinDec || after.MinEnc < before.MinEnc {
				rt.Fatalf("a minimum was lowered: %+v became %+v\n%s", before, after, f.log)
			}
			if after.MinDec > max(1, after.MinEnc) {
				rt.Fatalf("a version that can still sign was retired: %+v became %+v\n%s", before, after, f.log)
			}
			if after.MinDec > before.MinDec {
				at, deactivated := deactivatedAt[after.MinDec]
				if wait := f.Now().Sub(at); !deactivated || wait < retirementDelay {
					rt.Fatalf("%+v became %+v only %v after deactivation, want at least %v\n%s", before, after, wait, retirementDelay, f.log)
				}
			}
			before = after
		}

		// Let a single keeper complete a rollover.
		f.vault.Hook(nil)
		f.Advance(deactivationDelay)
		for range int(retirementDelay/longInterval) + 20 {
			f.Advance(longInterval)
			f.runRound(keepers[0])
		}
		// At most three versions may remain: one retiring, one active and one published.
		if end := f.state("r"); end.Latest-end.MinDec > 2 {
			rt.Fatalf("final state = %+v, want at most three live versions\n%s", end, f.log)
		}
	})
}
