package refresh_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestDeadShardStopsOnlyTheRefreshesThatNeedIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3)
	p := w.startSynced()
	revoked := w.logOut(p, 10)
	var users []*user
	for range 60 {
		users = append(users, w.mustLogIn(p))
	}
	w.shards[0].setDown(true)
	p = w.start()

	works := func(u *user) bool { return u.refresh(t.Context(), p) == nil }
	expect.Equal(t, "some session refreshes", slices.ContainsFunc(users, works), true)
	for _, u := range slices.Concat(revoked, users) {
		accepted, _ := u.ask(t.Context(), p)
		expect.Equal(t, u.owner.Subject+"'s access tokens pass", accepted&accessTokens == accessTokens, !slices.Contains(revoked, u))
	}
}

func TestFrozenShardDoesNotUseUpTheOthersTime(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	thaw := make(chan struct{})
	defer close(thaw)
	w.shards[0].Server().SetPreHook(func(*server.Peer, string, ...string) bool { <-thaw; return false })
	p := w.startWith(redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{
				{End: 8191, Nodes: []redis.ClusterNode{{Addr: w.shards[0].Addr()}}},
				{Start: 8192, End: 16383, Nodes: []redis.ClusterNode{{Addr: w.shards[1].Addr()}}},
			}, nil
		},
		ReadTimeout:           100 * time.Millisecond,
		MaxRedirects:          1000, // so that only a deadline ends a request to the frozen shard
		ContextTimeoutEnabled: true,
		Protocol:              2,
	}), false)

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	w.must(p.guard.Await(ctx))
}

// A cluster's denylist is read in a round trip of its own.
func TestFirstCheckInRestoredClusterKnowsRevokedToken(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	w.must(w.start().denied.Deny(t.Context(), "revoked", time.Hour))
	for _, s := range w.shards {
		s.FlushAll()
	}

	denied, err := w.start().Denied(t.Context(), refresh.AccessToken{ID: "revoked", Subject: "orders", ClientID: "orders"})

	w.must(err)
	expect.Equal(t, "denied", denied, true)
}

// The next check would skip the cursors.
func TestCanceledCheckIsNotTakenForDeadShards(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	w.wantError(w.startCommand().guard.Await(ctx), context.Canceled)
}

// The client already has a connection to the replica, from which it reads the slot map.
func TestClusterReplicaIsMetOnlyOnceItIsPromoted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	primary, replica := w.shards[0], w.shards[1]
	replica.with(func() { replica.readOnly = true })
	var nodes atomic.Pointer[[]redis.ClusterNode]
	nodes.Store(&[]redis.ClusterNode{{Addr: primary.Addr()}, {Addr: replica.Addr()}})
	db := redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: *nodes.Load()}}, nil
		},
		Dialer:   w.dial,
		Protocol: 2,
	})
	p := w.startWith(db, false)
	w.must(p.repair(t.Context()))

	w.vault.Seal(true)
	w.must(db.ForEachShard(t.Context(), func(ctx context.Context, node *redis.Client) error { return node.Ping(ctx).Err() }))
	expect.Equal(t, "untrusted before the promotion", p.guard.Status().Untrusted, false)

	replica.with(func() { replica.readOnly = false })
	nodes.Store(&[]redis.ClusterNode{{Addr: replica.Addr()}})
	testutil.PollUntil(t, time.Minute, "the promotion is noticed", func() bool {
		db.ReloadState(t.Context())
		_ = p.guard.Sync(t.Context())
		return p.guard.Status().Untrusted
	})
}

func TestLogoutOfAllUsersReportsUnreachableCluster(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 0)
	p := w.startWith(redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return nil, errInjected },
	}), true)

	logErr, redisErr := p.guard.RecordLogoutAll(t.Context(), time.Now())
	w.must(logErr)
	w.wantError(redisErr, errInjected)
	w.wantError(p.guard.Sync(t.Context()), errInjected)
}
