package signqueue

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"signet/testutil/realtest"
	"signet/vaultkeys/transitparams"
)

func TestThroughputOnManyCores(t *testing.T) {
	for _, key := range []simulatedKey{es256, es384, rsa3072} {
		for _, callers := range []int{32, 512} {
			checkThroughput(t, scenario{key: key, cores: 16, roundTrip: 2 * time.Millisecond, callers: callers})
		}
	}
}

// The real queue runs against a model of Vault in simulated time, which excludes Signet's own CPU
// time and network hop. These are the worst ratios to direct calls for 2, 8 and 16 cores, with
// round trips of 0.5 and 2 ms:
//
//	Callers   32    128   512
//	ES256     0.51  0.69  2.03
//	ES384     1.00  1.59  3.19
//	RSA-2048  1.00  1.41  1.65
//	RSA-3072  1.00  1.17  1.23
//
// Run with -v to print every measurement.
func TestLongThroughputInEveryScenario(t *testing.T) {
	realtest.Long(t)
	for _, key := range []simulatedKey{es256, edDSA, es384, es512, rsa2048, rsa3072} {
		for _, cores := range []int{2, 8, 16} {
			for _, roundTrip := range []time.Duration{time.Millisecond / 2, 2 * time.Millisecond} {
				for _, callers := range []int{32, 80, 128, 512} {
					checkThroughput(t, scenario{key: key, cores: cores, roundTrip: roundTrip, callers: callers})
				}
			}
		}
	}
}

// checkThroughput checks that the queue keeps up with direct calls to transit/sign. For
// ES256, it also checks that the queue uses only slightly more of Vault's CPU than it would
// with a fixed limit of two requests in flight.
func checkThroughput(t *testing.T, s scenario) {
	t.Helper()
	direct, got := s.measureDirect(t), s.measureQueued(t)
	ratio := got.rate / direct.rate
	t.Logf("%v: %.2f of the direct rate | direct %v | queued %v", s, ratio, direct, got)
	if got.failed > 0 {
		t.Errorf("%v: %d signatures failed", s, got.failed)
	}
	switch {
	case s.callers >= 512 && ratio < 1:
		t.Errorf("%v: got %.2f of the direct rate, want at least 1", s, ratio)
	case transitparams.Of(s.key.alg, 0).Cost != transitparams.Cheap && ratio < 0.85:
		t.Errorf("%v: got %.2f of the direct rate, want at least 0.85", s, ratio)
	}
	if s.key == es256 {
		baseline := s.withTwoInFlight().measureQueued(t)
		t.Logf("%v: two in flight %v", s, baseline)
		if limit := baseline.cpu * 115 / 100; got.cpu > limit {
			t.Errorf("%v: got %v of CPU per signature, want at most %v", s, got.cpu, limit)
		}
	}
}

func TestConfiguredInFlightIsAHardLimit(t *testing.T) {
	for _, inFlight := range []int{1, 2, 5} {
		for _, s := range []scenario{
			{key: rsa3072, cores: 16, callers: 32, inFlight: inFlight},
			{key: es256, cores: 16, roundTrip: 2 * time.Millisecond, callers: 256, inFlight: inFlight, syncTime: 2 * time.Millisecond},
		} {
			if got := s.measureQueued(t).maxInFlight; got > inFlight || (s.syncTime == 0 && got != inFlight) {
				t.Errorf("%v: got up to %d requests in flight, want %d", s, got, inFlight)
			}
		}
	}
}

// The queue may exhaust a Vault rate limit quota once. After that, it performs as well as
// it does with a fixed limit of two requests in flight.
func TestLongThroughputUnderQuota(t *testing.T) {
	realtest.Long(t)
	for _, key := range []simulatedKey{es256, es384, rsa3072} {
		for _, cores := range []int{2, 16} {
			for _, callers := range []int{32, 128, 512} {
				s := scenario{key: key, cores: cores, roundTrip: 2 * time.Millisecond, callers: callers, quota: 60}
				// With few callers, it takes many seconds to reach a steady state, whether
				// the limit is adaptive or fixed.
				start := time.Duration(1+512/callers) * time.Second
				end := 2 * start
				got, want := s.measureQueuedBetween(t, start, end), s.withTwoInFlight().measureQueuedBetween(t, start, end)
				t.Logf("%v: adaptive %.0f/s | two in flight %.0f/s", s, got.rate, want.rate)
				if got.failed > want.failed || got.rate < 0.95*want.rate {
					t.Errorf("%v: got %.0f/s and %d failures, want about %.0f/s and at most %d", s, got.rate, got.failed, want.rate, want.failed)
				}
			}
		}
	}
}

// If Vault has no idle cores, the adaptive in-flight limit costs little throughput and
// causes no timeouts.
func TestOverloadedVault(t *testing.T) {
	s := scenario{key: rsa4096, cores: 1, roundTrip: time.Millisecond, callers: 512}
	if got, baseline := s.measureQueued(t), s.withTwoInFlight().measureQueued(t); got.failed > 0 || got.rate < 0.9*baseline.rate {
		t.Errorf("got %v, want no failures and a rate within 10%% of %v", got, baseline)
	}
}

// A bulk request enqueues all of its signatures at the same time. They must still be spread
// across Vault's cores.
func TestBurstUsesAllCores(t *testing.T) {
	const signatures, cores = 320, 16
	synctest.Test(t, func(t *testing.T) {
		sign := scenario{key: rsa3072, cores: cores, roundTrip: time.Millisecond}.newVault().newQueue(t)
		var elapsed time.Duration
		for range 30 { // repeat so that the queue has time to adapt
			start := time.Now()
			var callers sync.WaitGroup
			for range signatures {
				callers.Go(func() { sign(t.Context()) })
			}
			callers.Wait()
			elapsed = time.Since(start)
		}
		if directTime := signatures * (requestCost + rsa3072.cost) / cores; elapsed > directTime*5/4 {
			t.Errorf("took %v, but direct calls take %v", elapsed, directTime)
		}
	})
}
