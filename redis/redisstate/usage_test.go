package redisstate_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	promtest "github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/redis/go-redis/v9"
	"pgregory.net/rapid"

	"signet/redis/redisstate"
	"signet/signer"
	"signet/testutil"
	"signet/testutil/expect"
)

const interval = 10 * time.Second

var (
	esKey = signer.Key{Ring: "es", Version: 3, Algorithm: signer.ES256, KID: "es-three"}
	hsKey = signer.Key{Ring: "hs", Version: 1, Algorithm: signer.HS256, KID: "hs-one"}
)

type fakeKeys struct {
	mu      sync.Mutex
	removed map[string]bool
}

func (k *fakeKeys) VerificationKey(kid string) (signer.Key, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return signer.Key{}, !k.removed[kid]
}

func (k *fakeKeys) remove(key signer.Key)  { k.setRemoved(key, true) }
func (k *fakeKeys) restore(key signer.Key) { k.setRemoved(key, false) }

func (k *fakeKeys) setRemoved(key signer.Key, removed bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.removed[key.KID] = removed
}

var errOutage = errors.New("connection refused")

// fakeStore is an in-memory fake for KIDUses.
type fakeStore struct {
	mu   sync.Mutex
	sums map[string]redisstate.KIDUse
	adds int
	err  error
}

func (s *fakeStore) Add(ctx context.Context, kid string, delta redisstate.KIDUse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.adds++
	if s.err != nil {
		return s.err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	sum := s.sums[kid]
	sum.Issued += delta.Issued
	sum.Introspected += delta.Introspected
	sum.Fetched += delta.Fetched
	sum.LastIssued, sum.LastIntrospected = delta.LastIssued, delta.LastIntrospected
	s.sums[kid] = sum
	return nil
}

func (s *fakeStore) beginOutage() { s.setError(errOutage) }
func (s *fakeStore) endOutage()   { s.setError(nil) }

func (s *fakeStore) setError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

func (s *fakeStore) sum(key signer.Key) redisstate.KIDUse {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sums[key.KID]
}

type fixture struct {
	*redisstate.UseCounter
	keys  *fakeKeys
	store *fakeStore
	log   *testutil.LogBuffer
	reg   *prometheus.Registry
	stop  func()
}

// newFixture creates and starts a UseCounter. The caller must call the fixture's stop
// function.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{
		keys:  &fakeKeys{removed: map[string]bool{}},
		store: &fakeStore{sums: map[string]redisstate.KIDUse{}},
		log:   &testutil.LogBuffer{},
		reg:   prometheus.NewRegistry(),
	}
	f.UseCounter = redisstate.NewUseCounter(redisstate.UseCounterConfig{
		VerificationKey: f.keys.VerificationKey, Add: f.store.Add, Interval: interval, Logger: slog.New(slog.NewTextHandler(f.log, nil)), Registerer: f.reg,
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx) }()
	f.stop = func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	}
	return f
}

// advance moves the synctest clock forward and waits for the counter to go idle.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestCountsAreStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		defer f.stop()
		f.Issued(esKey)
		advance(time.Second)
		later := time.Now()
		f.Issued(esKey)
		f.Introspected(esKey)
		f.Introspected(hsKey)
		f.Fetched([]signer.Key{esKey})

		advance(interval)
		wantES := redisstate.KIDUse{Issued: 2, Introspected: 1, Fetched: 1, LastIssued: later, LastIntrospected: later}
		if got := f.store.sum(esKey); got != wantES {
			t.Errorf("got %+v, want %+v", got, wantES)
		}
		wantHS := redisstate.KIDUse{Introspected: 1, LastIntrospected: later}
		if got := f.store.sum(hsKey); got != wantHS {
			t.Errorf("got %+v, want %+v", got, wantHS)
		}

		adds := f.store.adds
		advance(10 * interval)
		if f.store.adds != adds {
			t.Error("the store was called although there were no new counts")
		}
		want := `
# HELP signet_kid_introspections_total Introspections of tokens with a valid signature, by signing key version.
# TYPE signet_kid_introspections_total counter
signet_kid_introspections_total{kid="es-three",ring="es",version="3"} 1
signet_kid_introspections_total{kid="hs-one",ring="hs",version="1"} 1
# HELP signet_kid_jwks_fetches_total JWKS responses (200 or 304) that included this key version.
# TYPE signet_kid_jwks_fetches_total counter
signet_kid_jwks_fetches_total{kid="es-three",ring="es",version="3"} 1
# HELP signet_kid_tokens_issued_total Access tokens issued, by signing key version.
# TYPE signet_kid_tokens_issued_total counter
signet_kid_tokens_issued_total{kid="es-three",ring="es",version="3"} 2
signet_kid_tokens_issued_total{kid="hs-one",ring="hs",version="1"} 0
`
		if err := promtest.GatherAndCompare(f.reg, strings.NewReader(want)); err != nil {
			t.Error(err)
		}
	})
}

// No counts may be lost during an outage, and the outage must be logged only when it starts
// and when it ends.
func TestCountsSurviveOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		defer f.stop()
		f.Issued(esKey)
		advance(interval)
		f.store.beginOutage()

		for range 5 {
			f.Issued(esKey)
			f.Introspected(esKey)
			advance(interval)
		}
		if got := f.store.sum(esKey); got.Issued != 1 {
			t.Errorf("during the outage: stored %+v, want 1 issued", got)
		}

		f.store.endOutage()
		advance(interval)
		if got := f.store.sum(esKey); got.Issued != 1+5 || got.Introspected != 5 {
			t.Errorf("after the outage: stored %+v, want 6 issued and 5 introspected", got)
		}
		if log := f.log.String(); strings.Count(log, "level=WARN") != 1 || strings.Count(log, "resumed storing kid usage counts") != 1 {
			t.Errorf("unexpected log:\n%s", log)
		}
	})
}

// At shutdown, the counter must either flush its counts or log that the flush failed.
func TestFinalFlush(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Issued(esKey)
		f.stop()
		if got := f.store.sum(esKey); got.Issued != 1 {
			t.Errorf("stored %+v, want 1 issued", got)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.store.beginOutage()
		f.Issued(esKey)
		f.stop()
		log := f.log.String()
		if !strings.Contains(log, "kid usage counts are incomplete") {
			t.Errorf("log does not mention the lost counts:\n%s", log)
		}
		if strings.Contains(log, "will retry") {
			t.Errorf("log promises a retry:\n%s", log)
		}
	})
}

// Run must return within two seconds even if the store hangs.
func TestFinalFlushTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hang := func(ctx context.Context, _ string, _ redisstate.KIDUse) error {
			<-ctx.Done()
			return ctx.Err()
		}
		c := redisstate.NewUseCounter(redisstate.UseCounterConfig{Add: hang, Interval: time.Hour, Logger: slog.New(slog.DiscardHandler)})
		c.Issued(esKey)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		start := time.Now()
		err := c.Run(ctx)
		if took := time.Since(start); err != nil || took > 2*time.Second {
			t.Errorf("Run returned %v after %v", err, took)
		}
	})
}

// A removed key's metrics are dropped after an hour, but not before its counts are flushed.
func TestRemovedKeyMetricsAreDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		defer f.stop()
		series := func() int {
			t.Helper()
			n, err := promtest.GatherAndCount(f.reg)
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
		const esSeries, hsSeries = 3, 2 // issued, introspected and fetched; a symmetric key is never fetched
		f.Issued(esKey)
		f.Issued(hsKey)
		advance(interval)
		if series() != esSeries+hsSeries {
			t.Fatalf("got %d series, want %d", series(), esSeries+hsSeries)
		}

		// If a key reappears within the hour, the one-hour timer restarts.
		f.keys.remove(hsKey)
		advance(50 * time.Minute)
		if series() != esSeries+hsSeries {
			t.Fatal("metrics dropped before the hour was up")
		}
		f.keys.restore(hsKey)
		advance(interval)
		f.keys.remove(hsKey)
		advance(50 * time.Minute)
		if series() != esSeries+hsSeries {
			t.Fatal("the timer did not restart when the key reappeared")
		}

		// The hour elapses during an outage, while one count is still unflushed.
		f.store.beginOutage()
		f.Introspected(hsKey)
		advance(2 * time.Hour)
		if series() != esSeries+hsSeries {
			t.Fatal("metrics dropped before the counts were flushed")
		}
		f.store.endOutage()
		advance(2 * interval)
		if got := f.store.sum(hsKey); series() != esSeries || got.Introspected != 1 {
			t.Fatalf("got %d series, want %d; stored %+v, want 1 introspected", series(), esSeries, got)
		}

		// Restoring a Vault backup brings the key back.
		f.Issued(hsKey)
		f.keys.restore(hsKey)
		advance(interval)
		if got := f.store.sum(hsKey); series() != esSeries+hsSeries || got.Issued != 2 {
			t.Fatalf("got %d series, want %d; stored %+v, want 2 issued", series(), esSeries+hsSeries, got)
		}
	})
}

func TestNoCountsAreLost(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(r *rapid.T) {
		steps := rapid.SliceOfN(rapid.SampledFrom([]string{"issue", "introspect", "fetch", "begin outage", "end outage"}), 1, 40).Draw(r, "steps")

		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)

			var want redisstate.KIDUse
			for _, step := range steps {
				switch step {
				case "issue":
					f.Issued(esKey)
					want.Issued++
				case "introspect":
					f.Introspected(esKey)
					want.Introspected++
				case "fetch":
					f.Fetched([]signer.Key{esKey, hsKey})
					want.Fetched++
				case "begin outage":
					f.store.beginOutage()
				case "end outage":
					f.store.endOutage()
				}

				advance(interval / 3)
			}

			f.store.endOutage()
			f.stop()
			got := f.store.sum(esKey)
			expect.Equal(t, "stored Issued", got.Issued, want.Issued)
			expect.Equal(t, "stored Introspected", got.Introspected, want.Introspected)
			expect.Equal(t, "stored Fetched", got.Fetched, want.Fetched)
		})
	})
}

func TestConcurrentFirstCounts(t *testing.T) {
	t.Parallel()
	const callers, versions = 8, 20
	reg := prometheus.NewRegistry()
	c := redisstate.NewUseCounter(redisstate.UseCounterConfig{Registerer: reg})
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for v := range versions {
				c.Issued(signer.Key{Ring: "hs", Version: v, Algorithm: signer.HS256, KID: fmt.Sprint("kid-", v)})
			}
		})
	}
	wg.Wait()
	if total := testutil.MetricSum(t, reg, "signet_kid_tokens_issued_total"); total != callers*versions {
		t.Errorf("counted %v uses, want %d", total, callers*versions)
	}
}

// Key usage is counted on every request, so counting must not allocate.
func TestCountingDoesNotAllocate(t *testing.T) {
	c := redisstate.NewUseCounter(redisstate.UseCounterConfig{})
	set := []signer.Key{esKey, hsKey}
	count := func() {
		c.Issued(esKey)
		c.Introspected(hsKey)
		c.Fetched(set)
	}
	if n := testing.AllocsPerRun(100, count); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}

func BenchmarkIssued(b *testing.B) {
	c := redisstate.NewUseCounter(redisstate.UseCounterConfig{})
	b.ReportAllocs()
	b.RunParallel(func(p *testing.PB) {
		for p.Next() {
			c.Issued(esKey)
		}
	})
}

func BenchmarkFetched(b *testing.B) {
	c := redisstate.NewUseCounter(redisstate.UseCounterConfig{})
	set := []signer.Key{esKey, hsKey, {Ring: "rs", Version: 2, Algorithm: signer.RS256, KID: "rs-two"}}
	b.ReportAllocs()
	for b.Loop() {
		c.Fetched(set)
	}
}

func TestKIDUses(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		counts := stateOf(client).Uses
		kid := uniqueName(t)
		early, late := time.UnixMilli(1_800_000_000_001), time.UnixMilli(1_800_000_000_002)

		for _, delta := range []redisstate.KIDUse{
			{Issued: 1 << 40, Introspected: 2, LastIssued: late},
			{Issued: 1, Fetched: 3, LastIssued: early, LastIntrospected: early},
			{},
		} {
			if err := counts.Add(t.Context(), kid, delta); err != nil {
				t.Fatal(err)
			}
		}

		all, err := counts.Read(t.Context(), kid, kid+"-never")
		want := redisstate.KIDUse{Issued: 1<<40 + 1, Introspected: 2, Fetched: 3, LastIssued: late, LastIntrospected: early}
		if err != nil {
			t.Fatal(err)
		}

		expect.Equal(t, "number of kids", len(all), 1)
		if all[kid] != want {
			t.Errorf("got %+v, want %+v", all[kid], want)
		}

		const maxKeyLifetime = 17520 * time.Hour
		if left := client.PTTL(t.Context(), "signet:kid:"+kid).Val(); left < maxKeyLifetime {
			t.Errorf("counts expire in %v, less than the maximum key lifetime", left)
		}

		client.HSet(t.Context(), "signet:kid:"+kid, "issued", "\x1b[31m")
		all, err = counts.Read(t.Context(), kid)
		if err == nil {
			t.Fatalf("garbage was parsed as %+v", all)
		}
		if strings.Contains(err.Error(), "\x1b") {
			t.Errorf("error contains a control character: %q", err)
		}
	})
}
