package keeper_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"signet/signer"
	"signet/testutil/realtest"
	"signet/vaultkeys/keeper"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// For every n, the test stops a keeper at the nth Vault request of a rollover (rotation,
// deactivation, retirement and trim). Either the request or just its response is lost. A
// new keeper must then complete the rollover.
func TestLongEveryInterruption(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	for _, alg := range []signer.Algorithm{signer.ES256, signer.HS256} {
		for _, responseLost := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s responseLost=%v", alg, responseLost), func(t *testing.T) {
				t.Parallel()
				n := 1
				for interruptAt(t, alg, responseLost, n) {
					n++
				}
				// A rollover takes more than 20 requests: four writes, two reads before
				// each write, and the periodic reads between steps.
				if interrupted := n - 1; interrupted < 20 {
					t.Fatalf("only %d requests were interrupted, want a whole rollover", interrupted)
				}
			})
		}
	}
}

// longInterval is the time between rounds in tests that repeat many rollovers. It is longer
// than the refresh interval so that those tests run quickly.
const longInterval = time.Minute

// interruptAt stops a keeper at its nth request and has a second keeper complete the
// rollover. It returns false if the first keeper needed fewer than n requests.
func interruptAt(t *testing.T, alg signer.Algorithm, responseLost bool, n int) bool {
	t.Helper()
	f := newFixture(t, newRingConfig("r", alg))
	f.adjustConfig = func(c *keeper.Config) { c.TrimAfter = 15 * time.Minute }
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	conn := &vaulttest.FailingConn{Conn: f.vault, N: n, DropResponse: responseLost, Fail: func() error {
		cancel()
		return fmt.Errorf("%w: %w", vaultapi.ErrUnavailable, ctx.Err())
	}}
	finished := func() bool { return f.state("r") == state{Latest: 2, MinDec: 2, MinEnc: 2, Avail: 2} }
	f.Advance(period) // rotation is due, except for HS256 (see below)

	first := f.newKeeper(conn)
	for ctx.Err() == nil && !finished() {
		_ = first.Round(ctx) // fails only at the nth request
		f.Advance(longInterval)
	}
	if strings.Contains(f.log.String(), "operation failed") {
		t.Fatalf("shutdown was logged as a failure:\n%s", f.log)
	}

	second := f.newKeeper(f.vault)
	// Allow 110 minutes. An HS256 ring has no creation times, so it is rotated an hour
	// after it is first read. The other steps take less than 50 minutes, even if one
	// waiting period restarts.
	for range 110 {
		if finished() {
			return conn.Count >= n
		}
		f.runRound(second)
		f.Advance(longInterval)
	}
	t.Fatalf("interrupted at request %d: final state is %+v\n%s", n, f.state("r"), f.log)
	return false
}

// No matter which request in a rollover fails, or with what error, the keeper must count
// one failure with the right reason and then complete the rollover.
func TestAnyErrorAtAnyRequest(t *testing.T) {
	t.Parallel()
	for reason, failure := range map[string]error{
		"unavailable": vaultapi.ErrUnavailable, "sealed": vaultapi.ErrSealed, "denied": vaultapi.ErrPermissionDenied,
		"misconfigured": vaultapi.ErrNotFound, "malformed": vaultapi.ErrMalformed, "refused": vaultapi.ErrBadRequest,
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			n := 1
			for failAt(t, n, reason, failure) {
				n++
			}
		})
	}
}

// failAt fails the nth request of a rollover. It returns false if the rollover took fewer
// than n requests.
func failAt(t *testing.T, n int, reason string, failure error) bool {
	t.Helper()
	f := newFixture(t)
	conn := &vaulttest.FailingConn{Conn: f.vault, N: n, Fail: func() error { return failure }}
	k := f.newKeeper(conn)
	f.Advance(period)

	failures := map[string]int{} // failed rounds by reason
	for range 30 {               // enough for deactivationDelay + retirementDelay
		if err := k.Round(t.Context()); err != nil {
			if !errors.Is(err, failure) {
				t.Fatalf("request %d: got %v, want %v", n, err, failure)
			}
			if gotReason := failureReason(t, f); gotReason != "" {
				failures[gotReason]++
			}
		}

		f.Advance(longInterval)
	}

	failed := conn.Count >= n
	want := map[string]int{}
	if failed {
		want[reason] = 1
	}

	// ErrNotFound is reported as "misconfigured" for a read but as "refused" for a write.
	writeNotFound := reason == "misconfigured" && failures["refused"] == 1
	if !writeNotFound && !maps.Equal(failures, want) {
		t.Fatalf("request %d: failures = %v, want %v\n%s", n, failures, want, f.log)
	}
	f.wantState("es", state{Latest: 2, MinDec: 2, MinEnc: 2})
	return failed
}

// failureReason returns the reason label of a failed round, or "" if no round has failed.
func failureReason(t *testing.T, f *fixture) string {
	t.Helper()
	families, err := f.reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() != "signet_keeper_errors_total" {
			continue
		}
		for _, metric := range family.GetMetric() {
			if metric.GetCounter().GetValue() == 0 {
				continue
			}
			for _, label := range metric.GetLabel() {
				if label.GetName() == "reason" {
					return label.GetValue()
				}
			}
		}
	}
	return ""
}
