package keeper_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/vaultkeys/keeper"
	"signet/vaultkeys/vaultapi"
)

func TestRingLock(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ttl, wantWait time.Duration
		failure       error
	}{
		"free":     {wantWait: interval},
		"released": {ttl: 2 * interval, wantWait: 2 * interval},
		"forged":   {ttl: time.Hour, wantWait: 13 * interval},
		"outage":   {ttl: time.Hour, failure: errInjected, wantWait: interval},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.Advance(period)
			f.redis.RingLocks.Set("es", c.ttl)
			f.redis.RingLocks.Fail(c.failure)
			if got := f.runUntilChange(f.newKeeper(f.vault), "es", period); got != c.wantWait {
				t.Errorf("rotated after %v, want %v", got, c.wantWait)
			}
		})
	}
}

func TestWriteHoldsRingLock(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var requests []string
	record := func(ctx context.Context, op, _ string) {
		unlock, busy, _ := f.redis.RingLocks.TryLock(ctx, "es", "test", time.Minute)
		unlock()
		requests = append(requests, fmt.Sprint(op, " ", busy))
	}
	f.vault.Hook(record)
	f.Advance(period)
	f.runRound(f.newKeeper(f.vault))
	record(t.Context(), "end", "")
	// The read that confirms the step must be under the lock too.
	if want := []string{"read false", "read true", "write true", "read true", "end false"}; !slices.Equal(requests, want) {
		t.Errorf("got requests and lock states %q, want %q", requests, want)
	}
}

func TestConflictEndsRound(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.adjustConfig = func(c *keeper.Config) { c.TrimAfter = time.Minute }
	k := f.newKeeper(f.vault)
	f.runRound(k)
	f.Advance(2 * period) // both a trim and a rotation are due
	writes := 0
	f.vault.Fail(func(op, _ string) error {
		if op != "write" {
			return nil
		}
		writes++
		return vaultapi.ErrConflict
	})
	f.wantRoundError(k, vaultapi.ErrConflict)
	if writes != 1 || !strings.Contains(f.log.String(), "bao plugin reload") {
		t.Errorf("got %d writes, want one, and the remedy in the log:\n%s", writes, f.log)
	}
}

func TestNoTrimWhileLowestVersionIsUnlisted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.vault.Rotate("es")
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2})
	f.vault.Hide("es", 2, true)
	f.adjustConfig = func(c *keeper.Config) { c.TrimAfter = time.Minute }
	k := f.newKeeper(f.vault)
	for range retirementDelay/interval + 6 {
		_ = k.Round(t.Context()) // fails once the trim is due
		f.Advance(interval)
	}
	f.wantRoundError(k, vaultapi.ErrConflict)
	if n := f.vault.Calls("write", "transit/keys/es/trim"); n > 0 {
		t.Errorf("sent %d trims, want none", n)
	}
}
