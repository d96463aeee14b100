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
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/redis/go-redis/v9"
	"pgregory.net/rapid"

	"signet/internal/redisstate"
	"signet/signer"
	"signet/testutil/logtest"
	"signet/testutil/metrictest"
)

const interval = 10 * time.Second

var (
	esKey = signer.Key{Ring: "es", Version: 3, Algorithm: signer.ES256, KID: "es-three"}
	hsKey = signer.Key{Ring: "hs", Version: 1, Algorithm: signer.HS256, KID: "hs-one"}
)

type keys struct {
	mu      sync.Mutex
	removed map[string]bool
}

func (k *keys) VerificationKey(kid string) (signer.Key, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return signer.Key{}, !k.removed[kid]
}

func (k *keys) remove(key signer.Key)  { k.setRemoved(key, true) }
func (k *keys) restore(key signer.Key) { k.setRemoved(key, false) }

func (k *keys) setRemoved(key signer.Key, removed bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.removed[key.KID] = removed
}

var errOutage = errors.New("connection refused")

// store adds up counts in place of Redis.
type store struct {
	mu   sync.Mutex
	sums map[string]redisstate.KIDUse
	adds int
	err  error
}

func (s *store) Add(ctx context.Context, kid string, delta redisstate.KIDUse) error {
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

func (s *store) beginOutage() { s.setError(errOutage) }
func (s *store) endOutage()   { s.setError(nil) }

func (s *store) setError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

func (s *store) sum(key signer.Key) redisstate.KIDUse {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sums[key.KID]
}

type fixture struct {
	*redisstate.UseCounter
	keys  *keys
	store *store
	log   *logtest.Buffer
	reg   *prometheus.Registry
	stop  func()
}

// The caller must call stop at the end.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{
		keys:  &keys{removed: map[string]bool{}},
		store: &store{sums: map[string]redisstate.KIDUse{}},
		log:   &logtest.Buffer{},
		reg:   prometheus.NewRegistry(),
	}
	f.UseCounter = redisstate.NewUseCounter(redisstate.UseCounterConfig{
		VerificationKey: f.keys.VerificationKey, Add: f.store.Add, Interval: interval, Logger: slog.New(slog.NewTextHandler(f.log, nil)), Registerer: f.reg,
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.Run(ctx) }()
	f.stop = func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
	}
	return f
}

// pass lets time pass in the synctest bubble, and returns when the counter has done all that was due.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestCountsAreStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		defer f.stop()
		f.Issued(esKey)
		pass(time.Second)
		later := time.Now()
		f.Issued(esKey)
		f.Introspected(esKey)
		f.Introspected(hsKey)
		f.Fetched([]signer.Key{esKey})
		pass(interval)
		wantES := redisstate.KIDUse{Issued: 2, Introspected: 1, Fetched: 1, LastIssued: later, LastIntrospected: later}
		if got := f.store.sum(esKey); got != wantES {
			t.Errorf("got %+v, want %+v", got, wantES)
		}
		wantHS := redisstate.KIDUse{Introspected: 1, LastIntrospected: later}
		if got := f.store.sum(hsKey); got != wantHS {
			t.Errorf("got %+v, want %+v", got, wantHS)
		}
		adds := f.store.adds
		pass(10 * interval)
		if f.store.adds != adds {
			t.Error("the store was called without new counts")
		}
		want := `
# HELP signet_kid_introspections_total Introspections of tokens with a good signature, by the key version that made it.
# TYPE signet_kid_introspections_total counter
signet_kid_introspections_total{kid="es-three",ring="es",version="3"} 1
signet_kid_introspections_total{kid="hs-one",ring="hs",version="1"} 1
# HELP signet_kid_jwks_fetches_total JWK sets served (200 or 304) with this key version in them.
# TYPE signet_kid_jwks_fetches_total counter
signet_kid_jwks_fetches_total{kid="es-three",ring="es",version="3"} 1
# HELP signet_kid_tokens_issued_total Access tokens handed out, by the key version that signed them.
# TYPE signet_kid_tokens_issued_total counter
signet_kid_tokens_issued_total{kid="es-three",ring="es",version="3"} 2
signet_kid_tokens_issued_total{kid="hs-one",ring="hs",version="1"} 0
`
		if err := testutil.GatherAndCompare(f.reg, strings.NewReader(want)); err != nil {
			t.Error(err)
		}
	})
}

// TestOutageOfTheStore: no count may be lost, and the log may have only one line for the beginning and one
// for the end.
func TestOutageOfTheStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		defer f.stop()
		f.Issued(esKey)
		pass(interval)
		f.store.beginOutage()
		for range 5 {
			f.Issued(esKey)
			f.Introspected(esKey)
			pass(interval)
		}
		if got := f.store.sum(esKey); got.Issued != 1 {
			t.Errorf("during the outage: stored %+v, want 1 issued", got)
		}
		f.store.endOutage()
		pass(interval)
		if got := f.store.sum(esKey); got.Issued != 1+5 || got.Introspected != 5 {
			t.Errorf("after the outage: stored %+v, want 6 issued and 5 introspected", got)
		}
		if log := f.log.String(); strings.Count(log, "level=WARN") != 1 || strings.Count(log, "stored again") != 1 {
			t.Errorf("the log of an outage:\n%s", log)
		}
	})
}

// TestEnd: the counter must store the counts at the end, or log that it could not.
func TestEnd(t *testing.T) {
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
		if !strings.Contains(log, "counts by kid are incomplete") {
			t.Errorf("the log does not say that counts are lost:\n%s", log)
		}
		if strings.Contains(log, "stored later") {
			t.Errorf("the log promises to store them later:\n%s", log)
		}
	})
}

// TestEndIsBounded: while the store hangs, Run must return after two seconds.
func TestEndIsBounded(t *testing.T) {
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
		began := time.Now()
		err := c.Run(ctx)
		if took := time.Since(began); err != nil || took > 2*time.Second {
			t.Errorf("Run returned %v after %v", err, took)
		}
	})
}

// TestForgets: the metrics of a removed key must end an hour later, but not before its counts are stored.
func TestForgets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		defer f.stop()
		series := func() int {
			t.Helper()
			n, err := testutil.GatherAndCount(f.reg)
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
		const ofES, ofHS = 3, 2 // issued, introspected and fetched; a symmetric key is never fetched
		f.Issued(esKey)
		f.Issued(hsKey)
		pass(interval)
		if series() != ofES+ofHS {
			t.Fatalf("%d series, want %d", series(), ofES+ofHS)
		}

		// The key is removed, but comes back within the hour. When it is removed again, a new hour begins.
		f.keys.remove(hsKey)
		pass(50 * time.Minute)
		if series() != ofES+ofHS {
			t.Fatal("forgotten before the hour was over")
		}
		f.keys.restore(hsKey)
		pass(interval)
		f.keys.remove(hsKey)
		pass(50 * time.Minute)
		if series() != ofES+ofHS {
			t.Fatal("the hour did not begin again when the key came back")
		}

		// During an outage the hour passes, but the last count is not stored yet.
		f.store.beginOutage()
		f.Introspected(hsKey)
		pass(2 * time.Hour)
		if series() != ofES+ofHS {
			t.Fatal("forgotten before the counts were stored")
		}
		f.store.endOutage()
		pass(2 * interval)
		if got := f.store.sum(hsKey); series() != ofES || got.Introspected != 1 {
			t.Fatalf("%d series, want %d; stored %+v, want 1 introspected", series(), ofES, got)
		}

		// The key comes back with a restored backup of Vault.
		f.Issued(hsKey)
		f.keys.restore(hsKey)
		pass(interval)
		if got := f.store.sum(hsKey); series() != ofES+ofHS || got.Issued != 2 {
			t.Fatalf("%d series, want %d; stored %+v, want 2 issued", series(), ofES+ofHS, got)
		}
	})
}

func TestNothingIsLost(t *testing.T) {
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
				pass(interval / 3)
			}
			f.store.endOutage()
			f.stop()
			got := f.store.sum(esKey)
			if got.Issued != want.Issued || got.Introspected != want.Introspected || got.Fetched != want.Fetched {
				t.Errorf("stored %+v, counted %+v", got, want)
			}
		})
	})
}

func TestConcurrentFirstCounts(t *testing.T) {
	t.Parallel()
	const callers, versions = 8, 20
	reg := prometheus.NewRegistry()
	c := redisstate.NewUseCounter(redisstate.UseCounterConfig{Registerer: reg})
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for v := range versions {
				c.Issued(signer.Key{Ring: "hs", Version: v, Algorithm: signer.HS256, KID: fmt.Sprint("kid-", v)})
			}
		})
	}
	all.Wait()
	if total := metrictest.Sum(t, reg, "signet_kid_tokens_issued_total"); total != callers*versions {
		t.Errorf("%v uses counted, want %d", total, callers*versions)
	}
}

// TestCountingAllocatesNothing: counting is done for each request.
func TestCountingAllocatesNothing(t *testing.T) {
	c := redisstate.NewUseCounter(redisstate.UseCounterConfig{})
	set := []signer.Key{esKey, hsKey}
	count := func() {
		c.Issued(esKey)
		c.Introspected(hsKey)
		c.Fetched(set)
	}
	if n := testing.AllocsPerRun(100, count); n != 0 {
		t.Errorf("%v allocations", n)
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
	eachServer(t, func(t *testing.T, client redis.UniversalClient, _ func(time.Duration)) {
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
		if err != nil || len(all) != 1 || all[kid] != want {
			t.Errorf("counted %+v, %v; want %+v", all, err, want)
		}
		const longestLife = 17520 * time.Hour // of a key
		if left := client.PTTL(t.Context(), "signet:kid:"+kid).Val(); left < longestLife {
			t.Errorf("the counts end in %v, before the key may", left)
		}
		client.HSet(t.Context(), "signet:kid:"+kid, "issued", "\x1b[31m")
		all, err = counts.Read(t.Context(), kid)
		if err == nil {
			t.Fatalf("nonsense was read as %+v", all)
		}
		if strings.Contains(err.Error(), "\x1b") {
			t.Errorf("the error has a control character: %q", err)
		}
	})
}
