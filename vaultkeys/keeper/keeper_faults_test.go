package keeper_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/signer"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/keeper"
	"signet/vaultkeys/vaultapi"
)

// If Vault's policy denies trims, the keeper must retry once per round, log the failure
// once, and still rotate the ring.
func TestRejectedActionDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate("es")
	f.setMinimums("es", minimums{MinDec: 2, MinEnc: 2}) // retires version 1
	f.adjustConfig = func(c *keeper.Config) { c.TrimAfter = time.Minute }

	f.vault.Fail(func(_, path string) error {
		if strings.HasSuffix(path, "/trim") {
			return vaultapi.ErrPermissionDenied
		}
		return nil
	})

	k := f.newKeeper(f.vault)
	for range int(period / interval) {
		_ = k.Round(t.Context()) // the trim fails
		f.Advance(interval)
	}

	f.wantRoundError(k, vaultapi.ErrPermissionDenied)
	f.wantState("es", state{Latest: 3, MinDec: 2, MinEnc: 2})

	// The trim becomes due only after the keeper has observed the retirement for
	// retirementDelay (11 minutes), so about 66 of the 361 rounds do not attempt it.
	if n := f.vault.Calls("write", "transit/keys/es/trim"); n < 100 {
		t.Errorf("got %d attempts in %d rounds, want one per round", n, int(period/interval)+1)
	}
	if n := strings.Count(f.log.String(), "operation failed"); n != 1 {
		t.Errorf("failure logged %d times, want once", n)
	}
}

// wantRoundError runs one round and checks that it returns want.
func (f *fixture) wantRoundError(k *keeper.Keeper, want error) {
	f.t.Helper()
	if err := k.Round(f.t.Context()); !errors.Is(err, want) {
		f.t.Fatalf("Round() = %v, want %v\n%s", err, want, f.log)
	}
}

// Requests that fail because the keeper is shutting down must not be logged or counted.
func TestShutdownIsNotReportedAsFailure(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newRingConfig("hs", signer.HS256))
	f.redis.FirstSeen.Fail(errInjected)
	f.adjustConfig = func(c *keeper.Config) { c.Lease = &fakeLease{err: errInjected} }
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = f.newKeeper(f.vault).Round(ctx)
	expect.Equal(t, "log", f.log.String(), "")
	expect.Equal(t, "failure reason", failureReason(t, f), "")
	expect.Equal(t, "Redis failures", testutil.MetricSum(t, f.reg, "signet_keeper_redis_failures_total"), 0)
}

// Ring "a" has no key, ring "b" has a key of the wrong type, and ring "c" has an unparsable
// public key. The round's error must name all three rings, and ring "d" must still be
// rotated.
func TestRingErrorsAreIsolated(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newRingConfig("a", signer.ES256), newRingConfig("b", signer.RS256), newRingConfig("c", signer.EdDSA), newRingConfig("d", signer.ES256))
	f.vault.DeleteKey("a")
	f.vault.CreateKey("b", "ed25519")
	f.vault.SetPublicKey("c", 1, "not a key")
	k := f.newKeeper(f.vault)
	f.Advance(period)
	err := k.Round(t.Context())
	for _, want := range []string{
		`ring "a"`, `ring "b"`, `type "ed25519", but the configuration requires "rsa-2048"`, `ring "c"`, "version 1: reading public_key",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error does not contain %s: %v", want, err)
		}
	}
	f.wantState("d", state{Latest: 2, MinDec: 1})
	for _, untouched := range []string{"b", "c"} {
		f.wantState(untouched, state{Latest: 1, MinDec: 1})
	}
}

// An hour-long outage is logged once when it starts and once when it ends, and every failed
// round is counted. The overdue rotation happens after Vault recovers.
func TestVaultDown(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	k := f.newKeeper(f.vault)
	f.runRound(k)
	f.vault.Seal(true)
	f.Advance(time.Minute) // the next read is now due
	for range int(period / interval) {
		f.wantRoundError(k, vaultapi.ErrSealed)
		f.Advance(interval)
	}
	f.vault.Seal(false)
	f.runRound(k)
	f.wantState("es", state{Latest: 2, MinDec: 1})

	if n := strings.Count(f.log.String(), "\n"); n != 3 || !strings.Contains(f.log.String(), "operation recovered") {
		t.Errorf("got %d log lines, want 3 (failure, recovery, rotation)\n%s", n, f.log)
	}
	const failedRounds = float64(period / interval)
	if got := testutil.MetricSum(t, f.reg, "signet_keeper_errors_total"); got != failedRounds {
		t.Errorf("counted %v failed rounds, want %v", got, failedRounds)
	}
}

func TestEachFailureReasonIsLoggedOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	k := f.newKeeper(f.vault)
	for _, failure := range []error{vaultapi.ErrSealed, vaultapi.ErrSealed, vaultapi.ErrPermissionDenied} {
		f.vault.Fail(func(string, string) error { return failure })
		f.wantRoundError(k, failure)
	}
	for reason, want := range map[string]int{"reason=sealed": 1, "reason=denied": 1} {
		if n := strings.Count(f.log.String(), reason); n != want {
			t.Errorf("got %d lines with %s, want %d", n, reason, want)
		}
	}
}

// Run continues to start rounds at jittered intervals until ctx is done, even if Vault is
// failing.
func TestRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Clock = nil // use the synctest clock
		f.vault.Fail(func(string, string) error { return vaultapi.ErrSealed })
		f.adjustConfig = func(c *keeper.Config) { c.Now, c.Logger = nil, nil }
		k := f.newKeeper(f.vault)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- k.Run(ctx) }()
		start := time.Now()
		time.Sleep(1000 * time.Second)
		// The first round is immediate, and jitter shortens each 10s interval by up to 20%.
		if n := f.vault.Calls("read", "transit/keys/es"); n < 1+1000/10 || n > 1+1000/8 {
			t.Errorf("got %d rounds in %v, want one every 8 to 10 s", n, time.Since(start))
		}
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
}

func TestHeldRotationStaysDue(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	k := f.newKeeper(f.vault)
	f.Advance(period)

	writes := 0
	f.vault.Fail(func(op, _ string) error {
		if op != "write" {
			return nil
		}
		writes++
		return vaultapi.ErrNeedsApproval
	})

	const rounds = 3
	for range rounds {
		f.wantRoundError(k, vaultapi.ErrNeedsApproval)
		f.Advance(interval)
	}
	expect.Equal(t, "writes", writes, rounds)
	if strings.Contains(f.log.String(), "keeper: rotate") {
		t.Errorf("the log reports a rotation:\n%s", f.log)
	}
	if !strings.Contains(f.log.String(), "denied") {
		t.Errorf("the log lacks the denial:\n%s", f.log)
	}

	f.vault.Fail(nil)
	if got := f.runUntilChange(k, "es", period); got != interval {
		t.Errorf("rotated after %v, want the next round", got)
	}
}
