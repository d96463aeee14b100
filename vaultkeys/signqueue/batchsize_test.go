package signqueue_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"signet/signer"
	"signet/vaultkeys/signqueue"
)

const (
	ms      = time.Millisecond
	second  = time.Second
	timeout = 2 * second // the request timeout that newQueue configures
)

// With a slow key, batches shrink until each takes about a quarter of the timeout.
func TestBatchSizeAdaptsToKey(t *testing.T) {
	const perItem = 20 * ms

	synctest.Test(t, func(t *testing.T) {
		s := newSpy()
		s.CreateKey(batchRing, "rsa-2048")
		s.duration = func(items int) time.Duration { return time.Duration(items) * perItem }
		key := keyOf(s.Fake, batchRing, 1, signer.RS256)
		q := newQueue(s, nil)

		var outs []<-chan outcome
		for i := range 200 { // a single request with 128 of these would take 2.56 s
			outs = append(outs, signAsync(t.Context(), q, request(key, fmt.Sprint(i))))
		}
		for _, o := range outs {
			if got := <-o; got.err != nil {
				t.Fatal(got.err)
			}
		}

		const maxLatency = timeout/4*5/4 + perItem // after a fast response, the size grows by a quarter, rounded up
		for i, batch := range s.batches() {
			if took := time.Duration(len(batch)) * perItem; took > maxLatency {
				t.Errorf("request %d: %d signatures take %v, want at most %v", i, len(batch), took, maxLatency)
			}
		}
		closeQueue(t, q)
	})
}

type vaultSpeed struct {
	fixed   time.Duration
	perItem time.Duration
	pause   time.Duration // added to one request in twenty
}

// A slow key adds latency to every signature, whereas a slow audit log disk adds latency to
// every request.
var (
	fast        = vaultSpeed{fixed: ms, perItem: ms / 20}
	fastRSA     = vaultSpeed{fixed: ms, perItem: ms}
	fasterRSA   = vaultSpeed{fixed: ms, perItem: ms / 2}
	slowKey     = vaultSpeed{fixed: ms, perItem: 20 * ms}
	verySlowKey = vaultSpeed{fixed: ms, perItem: 300 * ms}
	slowDisk    = vaultSpeed{fixed: 300 * ms, perItem: ms / 20}
	hung        = vaultSpeed{fixed: time.Hour}
)

// If latency does not depend on batch size, as with a slow disk, batches stay large.
// Otherwise they shrink until they take a quarter of the timeout, which allows 25
// signatures with slowKey and one with verySlowKey.
func TestBatchSizeTracksLatency(t *testing.T) {
	for name, c := range map[string]struct {
		alg              signer.Algorithm
		initial, final   vaultSpeed    // each applies for 30 seconds
		minMean, maxMean float64       // bounds on the mean batch size in the last 20 seconds
		maxLatency       time.Duration // maximum latency in the last 20 seconds
	}{
		"fast":               {alg: signer.ES256, initial: fast, final: fast, minMean: 127, maxMean: 128, maxLatency: 10 * ms},
		"fast RSA":           {alg: signer.RS256, initial: fastRSA, final: fastRSA, minMean: 127, maxMean: 128, maxLatency: 150 * ms},
		"slow key":           {alg: signer.RS256, initial: slowKey, final: slowKey, minMean: 10, maxMean: 22, maxLatency: 750 * ms},
		"slow key for ES256": {alg: signer.ES256, initial: slowKey, final: slowKey, minMean: 10, maxMean: 22, maxLatency: 750 * ms},
		"very slow key":      {alg: signer.RS256, initial: verySlowKey, final: verySlowKey, minMean: 1, maxMean: 2, maxLatency: 900 * ms},
		"slow disk":          {alg: signer.ES256, initial: slowDisk, final: slowDisk, minMean: 110, maxMean: 128, maxLatency: 400 * ms},
		"pauses": {
			alg: signer.ES256, initial: fast, final: vaultSpeed{fixed: ms, perItem: ms / 20, pause: 400 * ms},
			minMean: 90, maxMean: 128, maxLatency: 500 * ms,
		},
		"slow disk with pauses": {
			alg:     signer.ES256,
			initial: vaultSpeed{fixed: 150 * ms, perItem: ms / 20, pause: 300 * ms},
			final:   vaultSpeed{fixed: 150 * ms, perItem: ms / 20, pause: 300 * ms},
			minMean: 80, maxMean: 128, maxLatency: 600 * ms,
		},
		"slow disk, RSA": {
			alg:     signer.RS256,
			initial: vaultSpeed{fixed: 300 * ms, perItem: ms / 2},
			final:   vaultSpeed{fixed: 300 * ms, perItem: ms / 2},
			minMean: 110, maxMean: 128, maxLatency: 500 * ms,
		},
		"slow disk and slow key": {
			alg:     signer.RS256,
			initial: vaultSpeed{fixed: 300 * ms, perItem: 20 * ms},
			final:   vaultSpeed{fixed: 300 * ms, perItem: 20 * ms},
			minMean: 5, maxMean: 30, maxLatency: 1300 * ms,
		},
		"very slow disk, RSA": {
			alg:     signer.RS256,
			initial: vaultSpeed{fixed: 700 * ms, perItem: ms / 2},
			final:   vaultSpeed{fixed: 700 * ms, perItem: ms / 2},
			minMean: 100, maxMean: 128, maxLatency: 900 * ms,
		},
		"very slow disk and slow key": {
			alg:     signer.RS256,
			initial: vaultSpeed{fixed: 600 * ms, perItem: 20 * ms},
			final:   vaultSpeed{fixed: 600 * ms, perItem: 20 * ms},
			minMean: 8, maxMean: 40, maxLatency: 1700 * ms,
		},
		"disk slows down": {
			alg: signer.ES256, initial: fast, final: vaultSpeed{fixed: 400 * ms, perItem: ms / 20},
			minMean: 110, maxMean: 128, maxLatency: 500 * ms,
		},
		"very slow disk recovers": {
			alg: signer.ES256, initial: vaultSpeed{fixed: 1500 * ms, perItem: ms / 20}, final: fast,
			minMean: 127, maxMean: 128, maxLatency: 10 * ms,
		},
		"after a hang":       {alg: signer.ES256, initial: hung, final: fast, minMean: 127, maxMean: 128, maxLatency: 10 * ms},
		"slow key speeds up": {alg: signer.RS256, initial: slowKey, final: fasterRSA, minMean: 127, maxMean: 128, maxLatency: 100 * ms},
		"key slows down":     {alg: signer.RS256, initial: fasterRSA, final: slowKey, minMean: 10, maxMean: 22, maxLatency: 750 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(50) {
				mean, maxLatency := simulateSizer(c.alg, c.initial, c.final, rand.New(rand.NewPCG(seed, 0)))
				if mean < c.minMean || mean > c.maxMean {
					t.Errorf("seed %d: mean size %.1f, want %v to %v", seed, mean, c.minMean, c.maxMean)
				}
				if maxLatency > c.maxLatency {
					t.Errorf("seed %d: the longest request took %v, want at most %v", seed, maxLatency, c.maxLatency)
				}
			}
		})
	}
}

// simulateSizer simulates one minute of requests with a permanent backlog. It returns the
// mean batch size and the maximum latency in the last 20 seconds.
func simulateSizer(alg signer.Algorithm, initial, final vaultSpeed, rng *rand.Rand) (mean float64, maxLatency time.Duration) {
	sizer := signqueue.NewBatchSizer(alg, 128)
	var items, requests int
	for now := time.Duration(0); now < 60*second; {
		speed := initial
		if now > 30*second {
			speed = final
		}
		size := sizer.Size()
		took := speed.fixed + time.Duration(size)*speed.perItem
		took = took*9/10 + time.Duration(rng.Int64N(int64(took/5)))
		if rng.IntN(20) == 0 {
			took += speed.pause
		}
		took = min(took, timeout)
		sizer.Observe(size, took, timeout)
		now += took
		if now > 40*second {
			items += size
			requests++
			maxLatency = max(maxLatency, took)
		}
	}
	return float64(items) / float64(requests), maxLatency
}

// The learned batch size survives both key rotation and the deletion of an idle lane (the
// queue for one key version).
func TestBatchSizerOutlivesLane(t *testing.T) {
	const perItem = 20 * ms
	synctest.Test(t, func(t *testing.T) {
		s := newSpy()
		s.CreateKey(batchRing, "ecdsa-p256") // starts at the maximum batch size
		s.Rotate(batchRing)
		s.duration = func(items int) time.Duration { return time.Duration(items) * perItem }
		q := newQueue(s, oneAtATime)
		signMany := func(version int) {
			key := keyOf(s.Fake, batchRing, version, signer.ES256)
			outs := []<-chan outcome{signAndSettle(t.Context(), q, request(key, "first"))} // the other requests queue behind this one
			for i := range 150 {
				outs = append(outs, signAsync(t.Context(), q, request(key, fmt.Sprint(i))))
			}
			for _, o := range outs {
				if got := <-o; got.err != nil {
					t.Fatal(got.err)
				}
			}
			synctest.Wait() // wait until the lane is deleted
		}

		signMany(1)
		before := len(s.requests())
		signMany(1)
		signMany(2)
		for _, r := range s.requests()[before:] {
			if n := len(r.references()); n > 32 { // 25 signatures take a quarter of the timeout; allow for growth
				t.Errorf("version %s: got %d signatures in one request, want at most 32", r.KeyVersion, n)
			}
		}
		closeQueue(t, q)
	})
}

// Full batches time out when Vault suddenly slows down. Items are retried only once, so the
// next batches must be small enough for nearly all of the retries to succeed.
func TestVaultBecomesSlow(t *testing.T) {
	for _, perItem := range []time.Duration{60 * ms, 100 * ms, 150 * ms} {
		synctest.Test(t, func(t *testing.T) {
			s, key := newSpyWithKey()
			speed := fast
			s.duration = func(items int) time.Duration { return speed.fixed + time.Duration(items)*speed.perItem }
			q := newQueue(s, nil)

			countFailures := func() (failed int) {
				const callers = 400
				var outs []<-chan outcome
				for i := range callers {
					outs = append(outs, signAsync(t.Context(), q, request(key, fmt.Sprint(i))))
				}
				for _, o := range outs {
					if got := <-o; got.err != nil {
						failed++
					}
				}
				return failed
			}

			if n := countFailures(); n > 0 {
				t.Errorf("%d signatures failed while Vault was fast", n)
			}

			speed.perItem = perItem
			if n := countFailures(); n > 40 {
				t.Errorf("%v per signature: %d of 400 failed, want at most 40", perItem, n)
			}
			closeQueue(t, q)
		})
	}
}
