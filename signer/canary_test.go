package signer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"signet/audit"
	"signet/signer"
	"signet/signer/signertest"
)

// A canary is a test signature, which shows whether Vault signs with a ring. While the last canary of a
// ring has failed, Signet refuses to sign with the ring.
//
// These tests run in synctest bubbles, which have a simulated clock. So a sleep takes no real time.

// canaryRecords returns a function for CanaryConfig.RecordCount, in a test in which nothing but
// canaries is signed. Each canary has two issuance records: a declaration before the request to Vault,
// and an outcome after it.
func canaryRecords(h *signertest.Fake) func() int64 {
	return func() int64 { return 2 * int64(h.SignCalls()) }
}

// startCanary runs a signer.Canary until the test ends, and waits until it has tested each ring
// once.
func startCanary(t *testing.T, h *signertest.Fake, log *bytes.Buffer, registry prometheus.Registerer, rings ...string) *signer.Canary {
	t.Helper()
	c := signer.NewCanary(signer.CanaryConfig{
		Keys: h, Backend: h, RecordCount: canaryRecords(h), Rings: rings, Interval: 10 * time.Second,
		Logger: slog.New(slog.NewTextHandler(log, nil)), Registerer: registry,
	})
	if status := c.Status(); len(status) != 0 {
		t.Errorf("status %v before the first canary, want none", status)
	}
	for _, ring := range rings {
		if err := c.Err(ring); err != nil {
			t.Errorf("%s is refused before its first canary: %v", ring, err)
		}
	}
	runCanary(t, c)
	time.Sleep(time.Second)
	synctest.Wait()
	return c
}

// runCanary runs a signer.Canary until the test ends.
func runCanary(t *testing.T, c *signer.Canary) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v, want context.Canceled", err)
		}
	})
}

// TestCanaryForEveryAlgorithm: a canary succeeds with every algorithm. The text that is signed can
// never be the signing input of a JWT, and the canary's record names no client.
func TestCanaryForEveryAlgorithm(t *testing.T) {
	h := signertest.New(allRings()...)
	synctest.Test(t, func(t *testing.T) {
		var names []string
		for _, a := range signer.Algorithms() {
			names = append(names, string(a))
		}
		c := startCanary(t, h, new(bytes.Buffer), prometheus.NewRegistry(), names...)
		for ring, err := range c.Status() {
			if err != nil {
				t.Errorf("%s: %v", ring, err)
			}
		}
		for _, request := range h.Requests() {
			if bytes.ContainsRune(request.Input, '.') || !bytes.ContainsRune(request.Input, ' ') {
				t.Errorf("a canary signs %q, want a text with spaces and no dot", request.Input)
			}
			if request.Record.ClientID != "" || request.Record.Event != audit.EventCanary {
				t.Errorf("record %+v, want that of a canary", request.Record)
			}
		}
		if n := h.VerifyMACCalls(); n != 1 { // for HS256; the other signatures are checked with public keys
			t.Errorf("Vault was asked to check %d MACs, want 1", n)
		}
	})
}

// TestCanaryRefusesOnlyTheFailingRing: Vault stops signing with ring a, and signs with it again
// later. Meanwhile ring a is refused and tested every second, and ring b works. The log has one
// line for the failure and one for the recovery.
func TestCanaryRefusesOnlyTheFailingRing(t *testing.T) {
	h := signertest.New(signertest.Ring{Name: "a"}, signertest.Ring{Name: "b"})
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		registry := prometheus.NewRegistry()
		c := startCanary(t, h, &log, registry, "a", "b")

		h.OnSign(func(_ context.Context, request *signer.Request) error {
			if request.Key.Ring == "a" {
				return fmt.Errorf("%w: sealed", signer.ErrUnavailable)
			}
			return nil
		})
		c.Suspect("unknown") // a ring that is not tested: the call must do nothing
		c.Suspect("a")
		synctest.Wait()
		if err := c.Err("a"); !errors.Is(err, signer.ErrUnavailable) {
			t.Fatalf("a: %v, want ErrUnavailable", err)
		}
		if err := c.Err("b"); err != nil {
			t.Fatalf("b: %v", err)
		}

		// While a fails, it is tested after pauses of 0.8 to 1 second. In 10 seconds that makes
		// 10 to 13 canaries. Ring b adds at most two, because its pauses take 8 to 10 seconds.
		before := h.SignCalls()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if n := h.SignCalls() - before; n < 8 || n > 16 {
			t.Errorf("%d canaries in 10s of failure, want about one a second", n)
		}

		// Vault signs again. The next canary of a, which comes within a second, finds that out.
		h.OnSign(nil)
		time.Sleep(1300 * time.Millisecond)
		synctest.Wait()
		if err := c.Err("a"); err != nil {
			t.Errorf("a is still refused 1.3s after Vault signs again: %v", err)
		}
		if err := c.Status()["a"]; err != nil {
			t.Errorf("the status of a after the recovery is %v", err)
		}

		// The log and the metric.
		if n := strings.Count(log.String(), "canary failed"); n != 1 {
			t.Errorf("the failure is logged %d times, want once", n)
		}
		if n := strings.Count(log.String(), "canary succeeded"); n != 1 {
			t.Errorf("the recovery is logged %d times, want once", n)
		}
		want := "# HELP signet_canary_up 1 if the ring's last canary was signed and verified, else 0.\n# TYPE signet_canary_up gauge\n" +
			"signet_canary_up{ring=\"a\"} 1\nsignet_canary_up{ring=\"b\"} 1\n"
		if err := testutil.GatherAndCompare(registry, strings.NewReader(want), "signet_canary_up"); err != nil {
			t.Error(err)
		}
	})
}

// TestCanaryPace: while a replica issues nothing, each of its two rings is tested about every 45
// seconds. After any record that is not a canary's, a canary follows within 10 seconds. The metric
// of the last success is never old, until no canary succeeds any more.
func TestCanaryPace(t *testing.T) {
	h := signertest.New(signertest.Ring{Name: "a"}, signertest.Ring{Name: "b"})
	synctest.Test(t, func(t *testing.T) {
		var otherRecords atomic.Int64
		registry := prometheus.NewRegistry()
		c := signer.NewCanary(signer.CanaryConfig{
			Keys: h, Backend: h, RecordCount: func() int64 { return canaryRecords(h)() + otherRecords.Load() }, Rings: []string{"a", "b"},
			Logger: slog.New(slog.DiscardHandler), Registerer: registry,
		})
		var mu sync.Mutex // the rings are tested at the same time
		lastCanary := map[string]time.Time{}
		h.OnSign(func(_ context.Context, request *signer.Request) error {
			mu.Lock()
			defer mu.Unlock()
			ring := request.Key.Ring
			if last, ok := lastCanary[ring]; ok && time.Since(last) > 45*time.Second {
				t.Errorf("%v between two canaries of %s, want at most 45s", time.Since(last), ring)
			}
			lastCanary[ring] = time.Now()
			return nil
		})
		runCanary(t, c)
		synctest.Wait()

		// For an hour, nothing but canaries is recorded.
		before := h.SignCalls()
		for range 3600 {
			time.Sleep(time.Second)
			synctest.Wait()
			if age := oldestSuccess(t, registry); age > 11*time.Second { // 10s, and a fraction that the metric cuts off
				t.Fatalf("the metric of the last success is %v old, want at most 11s", age)
			}
		}
		if n := h.SignCalls() - before; n < 2*80 || n > 2*100 { // one in 36 to 45 seconds for each ring
			t.Errorf("%d canaries in an hour, want 160 to 200", n)
		}

		// Another record appears every 10 seconds.
		for range 100 {
			before := h.SignCalls()
			otherRecords.Add(1)
			time.Sleep(10 * time.Second)
			synctest.Wait()
			if h.SignCalls() == before {
				t.Fatal("no canary within 10s of a record")
			}
		}

		// The queue is full, so no canary is signed.
		h.OnSign(func(context.Context, *signer.Request) error { return signer.ErrOverloaded })
		time.Sleep(2 * time.Minute)
		if age := oldestSuccess(t, registry); age < time.Minute {
			t.Errorf("after two minutes without a signature the metric of the last success is only %v old", age)
		}
	})
}

// oldestSuccess returns how old the metric of the last successful canary is. Each ring has its own
// value, of which the oldest counts.
func oldestSuccess(t *testing.T, registry *prometheus.Registry) time.Duration {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	oldest := time.Now()
	for _, family := range families {
		if family.GetName() != "signet_canary_last_success_timestamp_seconds" {
			continue
		}
		for _, metric := range family.GetMetric() {
			last := time.Unix(int64(metric.GetGauge().GetValue()), 0)
			if last.Before(oldest) {
				oldest = last
			}
		}
	}
	return time.Since(oldest)
}

// inFlight counts calls that are under way at the same time.
type inFlight struct {
	mu      sync.Mutex
	current int
	max     int // the greatest value that current has had
}

func (f *inFlight) begin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current++
	f.max = max(f.max, f.current)
}

func (f *inFlight) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current--
}

// TestCanariesOfManyRings: with 200 rings, Vault gets at most 16 canaries at the same time. After
// one new record, a few rings send a canary, and not all of them, because a single canary would be
// enough.
func TestCanariesOfManyRings(t *testing.T) {
	var rings []signertest.Ring
	var names []string
	for i := range 200 {
		name := fmt.Sprint(i)
		rings = append(rings, signertest.Ring{Name: name, Algorithm: signer.EdDSA})
		names = append(names, name)
	}
	h := signertest.New(rings...)
	synctest.Test(t, func(t *testing.T) {
		var records atomic.Int64
		var canaries inFlight
		h.OnSign(func(context.Context, *signer.Request) error {
			records.Add(1) // the declaration
			canaries.begin()
			time.Sleep(10 * time.Millisecond)
			canaries.end()
			// The outcome is recorded just after the answer has reached the canary.
			time.AfterFunc(time.Microsecond, func() { records.Add(1) })
			return nil
		})
		c := signer.NewCanary(signer.CanaryConfig{Keys: h, Backend: h, RecordCount: records.Load, Rings: names, Logger: slog.New(slog.DiscardHandler)})

		// At the start every ring is tested.
		runCanary(t, c)
		time.Sleep(5 * time.Second)
		synctest.Wait()
		before := h.SignCalls()
		if before != 200 {
			t.Errorf("%d canaries at the start, want one for each of 200 rings", before)
		}
		if canaries.max > 16 {
			t.Errorf("%d canaries at the same time, want at most 16", canaries.max)
		}

		// One more record appears. In 20 seconds every ring has checked twice for new records. No ring
		// needs a test for another reason, because the last test of each ring is less than 45 seconds
		// old. Some rings may check at the same moment, but far fewer than all 200.
		records.Add(1)
		time.Sleep(20 * time.Second)
		if n := h.SignCalls() - before; n < 1 || n > 20 {
			t.Errorf("%d canaries after one record, want 1 to 20", n)
		}
	})
}

// TestCanaryResults: a canary fails in several ways. The ring must be refused if Vault does not sign
// with the ring. The ring must not be refused after a short delay, a full queue or a rotation.
func TestCanaryResults(t *testing.T) {
	for name, test := range map[string]struct {
		prepare     func(*signertest.Fake)
		wantRefused bool
	}{
		"Vault does not sign": {
			prepare:     func(h *signertest.Fake) { h.FailBackend(signer.ErrUnavailable) },
			wantRefused: true,
		},
		"an unknown error": {
			prepare:     func(h *signertest.Fake) { h.FailBackend(errors.New("malformed reply")) },
			wantRefused: true,
		},
		"there is no key": {
			prepare:     func(h *signertest.Fake) { h.FailKeys(signer.ErrUnavailable) },
			wantRefused: true,
		},
		"Vault refuses every version": {
			prepare:     func(h *signertest.Fake) { h.RejectBelow("a", 9) }, // it has only version 1
			wantRefused: true,
		},
		"Vault does not answer": {
			prepare:     func(h *signertest.Fake) { h.OnSign(hang) },
			wantRefused: true,
		},
		"Vault leaves only the first request unanswered": {
			prepare: func(h *signertest.Fake) {
				var calls atomic.Int32
				h.OnSign(func(ctx context.Context, request *signer.Request) error {
					if calls.Add(1) == 1 {
						return hang(ctx, request)
					}
					return nil
				})
			},
		},
		"the queue is full":             {prepare: func(h *signertest.Fake) { h.FailBackend(signer.ErrOverloaded) }},
		"Vault refuses the old version": {prepare: func(h *signertest.Fake) { h.RotateAndRejectOlder("a") }},
	} {
		t.Run(name, func(t *testing.T) {
			h := signertest.New(signertest.Ring{Name: "a"})
			synctest.Test(t, func(t *testing.T) {
				c := startCanary(t, h, new(bytes.Buffer), prometheus.NewRegistry(), "a")
				test.prepare(h)
				c.Suspect("a")
				time.Sleep(5 * time.Second)
				synctest.Wait()
				err := c.Err("a")
				if test.wantRefused && !errors.Is(err, signer.ErrUnavailable) {
					t.Errorf("got %v, want ErrUnavailable", err)
				}
				if !test.wantRefused && err != nil {
					t.Errorf("got %v, want no error", err)
				}
			})
		})
	}
}

// hang blocks until ctx ends.
func hang(ctx context.Context, _ *signer.Request) error {
	<-ctx.Done()
	return fmt.Errorf("%w: %w", signer.ErrUnavailable, ctx.Err())
}

// wrongSignatures is a backend that signs another text than it was asked to.
type wrongSignatures struct{ *signertest.Fake }

func (w wrongSignatures) Sign(ctx context.Context, req *signer.Request) ([]byte, error) {
	other := *req
	other.Input = append([]byte("x"), req.Input...)
	return w.Fake.Sign(ctx, &other)
}

// TestCanaryChecksTheSignature: a ring is refused if its signatures are wrong. The ring ec is
// checked with its public key, and the ring mac, which uses HS256, by Vault.
func TestCanaryChecksTheSignature(t *testing.T) {
	h := signertest.New(signertest.Ring{Name: "ec"}, signertest.Ring{Name: "mac", Algorithm: signer.HS256})
	synctest.Test(t, func(t *testing.T) {
		rings := []string{"ec", "mac"}
		c := signer.NewCanary(signer.CanaryConfig{
			Keys: h, Backend: wrongSignatures{h}, RecordCount: canaryRecords(h), Rings: rings, Logger: slog.New(slog.DiscardHandler),
		})
		runCanary(t, c)
		time.Sleep(time.Second)
		synctest.Wait()
		for _, ring := range rings {
			if c.Err(ring) == nil {
				t.Errorf("%s: a wrong signature was accepted", ring)
			}
		}
	})
}
