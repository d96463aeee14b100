package redisstate_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"

	"signet/redisconn"
	"signet/redisstate"
	"signet/testutil"
	"signet/testutil/redistest"
)

// A restorerFixture is a denylist with a restorer, whose clock only the test moves.
type restorerFixture struct {
	*redisstate.Restorer

	client  redis.UniversalClient
	list    *redisstate.Denylist
	metrics *prometheus.Registry
	now     time.Time
	denied  []string // token IDs
}

func newRestorerFixture(client redis.UniversalClient, replicasAck int) *restorerFixture {
	state := redisstate.New(redisstate.StateConfig{Redis: client, ReplicasAck: replicasAck})
	f := &restorerFixture{client: client, list: state.Denied, metrics: prometheus.NewRegistry(), now: time.Now()}
	f.Restorer = state.Restorer(redisstate.RestorerConfig{
		Logger: slog.New(slog.DiscardHandler), Registerer: f.metrics, Now: func() time.Time { return f.now },
	})
	return f
}

func restorerOnMiniredis(t *testing.T, replicasAck int) (*restorerFixture, *miniredis.Miniredis) {
	t.Helper()
	server := miniredis.RunT(t)
	return newRestorerFixture(redistest.Open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: time.Minute}), replicasAck), server
}

func (f *restorerFixture) deny(t *testing.T, n int) {
	t.Helper()
	for range n {
		id := strconv.Itoa(len(f.denied))
		if err := f.list.Deny(t.Context(), id, time.Hour); err != nil {
			t.Fatal(err)
		}
		f.denied = append(f.denied, id)
	}
}

// settle syncs until every revocation is confirmed, and checks that Redis has them all.
func (f *restorerFixture) settle(t *testing.T) {
	t.Helper()
	testutil.PollUntil(t, time.Minute, "every revocation is confirmed", func() bool { return f.Sync(t.Context()) == 0 })
	for _, id := range f.denied {
		if n, err := f.client.Exists(t.Context(), "signet:jti:"+id).Result(); n != 1 {
			t.Fatalf("token %s is not on the denylist; error: %v", id, err)
		}
	}
}

func (f *restorerFixture) wantMetric(t *testing.T, name string, want float64) {
	t.Helper()
	if got := testutil.MetricSum(t, f.metrics, "signet_revocations_"+name); got != want {
		t.Fatalf("%s = %v, want %v", name, got, want)
	}
}

// A pipelineHook runs in place of each pipeline, and calls send to execute it.
type pipelineHook func(cmds []redis.Cmder, send func() error) error

func (pipelineHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (pipelineHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h pipelineHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		return h(cmds, func() error { return next(ctx, cmds) })
	}
}

func loseResponses(cmds []redis.Cmder) error {
	for _, cmd := range cmds {
		cmd.SetErr(io.EOF)
	}
	return io.EOF
}

// snapshot returns a function that takes the server back to its current data.
func snapshot(server *miniredis.Miniredis) (restore func()) {
	data := map[string]string{}
	for _, key := range server.Keys() {
		data[key], _ = server.Get(key)
	}
	return func() {
		server.FlushAll()
		for key, value := range data {
			_ = server.Set(key, value) // fails only for a key of another type
		}
	}
}

// Redis jumps among its earlier states, even in the middle of a sync, and responses get lost.
func TestRestorerSurvivesAnyHistory(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			f, server := restorerOnMiniredis(t, 0)
			states := []func(){snapshot(server)}
			jump := func() { states[random.IntN(len(states))]() }

			f.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
				if random.IntN(4) == 0 {
					jump()
				}
				err := send()
				if random.IntN(6) == 0 {
					return loseResponses(cmds)
				}
				return err
			}))

			steps := []func(){jump, func() { f.deny(t, 1) }, func() { f.Sync(t.Context()) }, func() { f.settle(t) }}
			for range 50 {
				steps[random.IntN(len(steps))]()
				states = append(states, snapshot(server))
			}
		})
	}
}

func TestRestorerRepeatsOnlyWhatMayBeLost(t *testing.T) {
	t.Parallel()
	f, server := restorerOnMiniredis(t, 0)
	f.deny(t, 5)
	f.settle(t)
	restore := snapshot(server)
	f.deny(t, 2)
	f.settle(t)
	f.wantMetric(t, "restored_total", 0)
	sent := 0
	f.client.AddHook(pipelineHook(func(cmds []redis.Cmder, send func() error) error {
		sent += len(cmds)
		return send()
	}))
	restore()
	f.now = f.now.Add(20 * time.Minute)
	f.settle(t)
	f.settle(t)
	f.wantMetric(t, "restored_total", 2)
	if sent != 3 {
		t.Errorf("sent %d commands, want two revocations and the cursor", sent)
	}
	if ttl := server.TTL("signet:jti:6"); ttl != 40*time.Minute {
		t.Errorf("got TTL %v, want the remaining 40m", ttl)
	}

	server.SetError("LOADING Redis is loading the dataset in memory")
	f.Sync(t.Context())
	f.wantMetric(t, "unconfirmed", 7)
}

func TestRestorerRemembersOnlyAppliedDenials(t *testing.T) {
	t.Parallel()
	f, server := restorerOnMiniredis(t, 1)
	for id, reply := range map[string]string{"unacknowledged": "", "rejected": "MISCONF Errors writing to the AOF file"} {
		server.SetError(reply)
		if f.list.Deny(t.Context(), id, time.Hour) == nil {
			t.Fatalf("the %s denial succeeded", id)
		}
	}
	server.SetError("")
	server.FlushAll()
	f.denied = []string{"unacknowledged"}
	f.settle(t)
	f.wantMetric(t, "restored_total", 1)
}

func TestSlightlyEarlyExpiryIsNoLoss(t *testing.T) {
	t.Parallel()
	f, server := restorerOnMiniredis(t, 0)
	f.deny(t, 1)
	server.FastForward(time.Hour)
	f.now = f.now.Add(time.Hour - time.Second)
	f.Sync(t.Context())
	f.wantMetric(t, "restored_total", 0)
}

// A script that failed may have restored its revocation, so Finish must follow.
func TestRestorerRetriesFailedScript(t *testing.T) {
	t.Parallel()
	f, server := restorerOnMiniredis(t, 0)
	finished := 0
	f.Register(redisstate.RevocationKind{
		Script: redis.NewScript(`redis.call('GET', KEYS[1]) return 0`),
		Finish: func(context.Context, string, int64) error { finished++; return nil },
	}).Remember("key", 0, time.Hour)
	server.HSet("key", "wrong", "type")
	f.deny(t, 1)
	f.Sync(t.Context())
	f.wantMetric(t, "unconfirmed", 1)
	server.Del("key")
	f.settle(t)
	server.FlushAll()
	f.settle(t)
	if finished != 1 {
		t.Errorf("Finish was called %d times, want 1", finished)
	}
}

// The test measures the heap, so it must not run in parallel with others.
func TestRestorerMemoryIsBounded(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}

	f := newRestorerFixture(redisconn.NewUnreachableClient(io.EOF), 0)
	sink := f.Register(redisstate.RevocationKind{})
	before := heap()

	for i := range 160_000 {
		key := fmt.Sprintf("signet:np:{%022d}%022d", i, i) // the longest kind of key
		sink.Remember(key, 0, time.Minute)
		sink.Remember(key, 0, time.Hour) // takes no more room
		if i%20_000 == 0 {
			f.Sync(t.Context())
		}
	}

	f.now = f.now.Add(time.Minute)
	f.Sync(t.Context())
	if used := heap() - before; used > 22<<20 {
		t.Errorf("the restorer uses %d MiB, want about 20", used>>20)
	}
	f.wantMetric(t, "unconfirmed", 80_000)

	f.now = f.now.Add(time.Hour)
	f.Sync(t.Context())
	f.wantMetric(t, "unconfirmed", 0)
	f.wantMetric(t, "forgotten_total", 80_000)
}

func TestRestorerWhenRedisIsFull(t *testing.T) {
	t.Parallel()
	client := redistest.Open(t, redisconn.Config{Addresses: []string{redistest.Start(t, "--maxmemory", "1")}, Timeout: time.Minute})
	f := newRestorerFixture(client, 0)
	f.deny(t, 600) // several batches
	f.settle(t)
	client.FlushAll(t.Context())
	client.ScriptFlush(t.Context())
	f.Sync(t.Context())
	f.wantMetric(t, "restored_total", 600)
	f.wantMetric(t, "unconfirmed", 0)
}

func TestRestorerInCluster(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	cluster := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 3})
	cluster.Isolate(t)
	f := newRestorerFixture(redistest.Open(t, redisconn.Config{Addresses: []string{cluster.Masters[0].Addr}, Cluster: true, Timeout: time.Minute}), 0)
	f.deny(t, 30)
	f.settle(t)
	for _, node := range cluster.Masters {
		node.Admin.FlushAll(ctx)
		f.settle(t)
	}
	f.wantMetric(t, "restored_total", 30)

	// While the slot of a cursor migrates, only the revocation in that slot has to wait.
	from, to := cluster.Masters[0], cluster.Masters[1]
	_, slot := cluster.Owner(t, from.Admin.Keys(ctx, "signet:jti:cursor:*").Val()[0])
	from.Admin.FlushAll(ctx)
	cluster.BeginMigration(t, slot, from, to)
	testutil.PollUntil(t, time.Minute, "the other slots are restored", func() bool { return f.Sync(ctx) == 1 })
	cluster.FinishMigration(t, slot, to)
	f.settle(t)

	// A migration loses a confirmed revocation, but neither node's cursor.
	to.Admin.Del(ctx, to.Admin.ClusterGetKeysInSlot(ctx, int(slot), 1).Val()...)
	cluster.BeginMigration(t, slot, to, from)
	cluster.FinishMigration(t, slot, from)
	testutil.PollUntil(t, time.Minute, "the moved revocation is restored", func() bool {
		f.Sync(ctx)
		return from.Admin.ClusterCountKeysInSlot(ctx, int(slot)).Val() > 0
	})

	// A node that is down does not affect the others.
	cluster.Masters[2].Kill(t)
	keys := from.Admin.DBSize(ctx).Val()
	from.Admin.FlushAll(ctx)
	f.Sync(ctx)
	if got := from.Admin.DBSize(ctx).Val(); got != keys {
		t.Errorf("restored %d of %d keys", got, keys)
	}
}

func TestRestorerLogsEachLossOnce(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	client := redistest.Open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: time.Minute})
	state := redisstate.New(redisstate.StateConfig{Redis: client})
	var log testutil.LogBuffer
	restorer := state.Restorer(redisstate.RestorerConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err := state.Denied.Deny(t.Context(), "token", time.Hour); err != nil {
		t.Fatal(err)
	}
	server.FlushAll()
	restorer.Sync(t.Context())
	restorer.Sync(t.Context())
	if strings.Count(log.String(), "Redis lost revocations") != 1 {
		t.Errorf("want one message about the loss, got:\n%s", &log)
	}
}

// Each further batch could take a whole timeout.
func TestRestorerStopsAtFirstFailedBatch(t *testing.T) {
	t.Parallel()
	f, _ := restorerOnMiniredis(t, 0)
	f.deny(t, 251) // two batches
	batches := 0
	f.client.AddHook(pipelineHook(func(cmds []redis.Cmder, _ func() error) error {
		batches++
		return loseResponses(cmds)
	}))
	if unconfirmed := f.Sync(t.Context()); unconfirmed != 251 || batches != 1 {
		t.Errorf("got %d unconfirmed revocations after %d batches, want 251 after 1", unconfirmed, batches)
	}
}
