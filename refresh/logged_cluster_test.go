package refresh_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/testutil/expect"
)

// startResharded starts a replica for a cluster whose slots can move. The function assign divides
// them evenly among the given shards. They start on the first one.
func (w *world) startResharded() (p *process, assign func(...*shard)) {
	w.t.Helper()
	var current atomic.Pointer[[]redis.ClusterSlot]
	assign = func(shards ...*shard) {
		const all = 16384
		var slots []redis.ClusterSlot
		for i, s := range shards {
			slots = append(slots, redis.ClusterSlot{
				Start: all * i / len(shards),
				End:   all*(i+1)/len(shards) - 1,
				Nodes: []redis.ClusterNode{{Addr: s.Addr()}},
			})
		}
		current.Store(&slots)
	}
	assign(w.shards[0])

	db := redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return *current.Load(), nil },
		Dialer:       w.dial,
		MaxRetries:   -1,
		ReadTimeout:  time.Minute,
		Protocol:     2,
	})
	db.AddHook(commandHook(func(cmd redis.Cmder, send func() error) error {
		if slots, ok := cmd.(*redis.ClusterSlotsCmd); ok {
			slots.SetVal(*current.Load())
			return nil
		}
		return send()
	}))
	p = w.startWith(db)
	w.must(p.guard.Sync(w.t.Context()))
	return p, assign
}

func TestRestartedShardsDecideNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3)
	p := w.startSynced()
	u := w.mustLogIn(p)

	for _, s := range w.shards {
		s.restart()
	}
	w.wantUnavailable(p, u)
}

func TestPrimaryThatIsPromotedAgainIsUntrusted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	p, assign := w.startResharded()
	assign(w.shards[1])
	w.must(p.guard.Sync(t.Context()))

	w.vault.Seal(true)
	assign(w.shards[0])
	_ = p.guard.Sync(t.Context())
	expect.Equal(t, "untrusted primaries", p.guard.Status().Untrusted, 1)
}

func TestSlotsFromUntrustedPrimaryEndTheTrust(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	faulty, healthy := w.shards[0], w.shards[1]
	p, assign := w.startResharded()
	assign(faulty, healthy)
	w.must(p.guard.Sync(t.Context()))

	w.vault.Seal(true)
	faulty.restart()
	_ = p.guard.Sync(t.Context())
	expect.Equal(t, "untrusted primaries before the move", p.guard.Status().Untrusted, 1)

	assign(faulty, healthy, healthy)
	_ = p.guard.Sync(t.Context())
	expect.Equal(t, "untrusted primaries after the move", p.guard.Status().Untrusted, 2)
}

func TestAddedPrimaryIsNoLossAlthoughTheLogIsFull(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	w.slots = 3
	p, assign := w.startResharded()
	w.overflow(p)

	assign(w.shards...)
	w.must(p.guard.Sync(t.Context()))
	expect.Equal(t, "time of the loss", p.guard.Status().Lost, 0)
}

func TestLossAffectsOnlyTheKeysOfItsShard(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	w.slots = 3
	p := w.startSynced()
	restore := w.shards[0].backUp()
	w.overflow(p)
	restore()
	w.must(p.guard.Sync(t.Context()))

	// The keys hash to the slots 5649 and 13907.
	for key, want := range map[string]bool{"2": true, "0": false} {
		expect.Equal(t, "loss for key "+key, p.guard.Lost(t.Context(), key) != 0, want)
	}
}

func TestLogoutOfAllUsersReportsUnreachableCluster(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 0)
	p := w.startWith(redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return nil, errInjected },
	}))

	logErr, redisErr := p.guard.RecordLogoutAll(t.Context(), time.Now())
	w.must(logErr)
	expect.Equal(t, "Redis has failed", redisErr != nil, true)
}
