package redisstate

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/wait"
	"signet/redis/redisconn"
)

// A server is what a [Guard] knows about one address of Redis. With Sentinel or a DNS name, that
// address leads to whichever server is the primary.
type server struct {
	// epoch is odd while the server is trusted. It grows with every reason for distrust, so a
	// catch-up that began before that reason cannot restore the trust.
	epoch   atomic.Uint64
	syncing sync.Mutex // held during a sync
	outage  wait.Outage

	mu    sync.Mutex
	known serverState
}

type serverState struct {
	client       *redis.Client
	retire       func() // the client's open connections
	identity     string
	distrustedAt time.Time
	faultAt      time.Time // of its own last reason for distrust
	inheritedAt  time.Time // when it last inherited another primary's
	evicted      int64     // the count at the last probe
	evictedAt    time.Time

	key      string    // of the cursor
	cursor   cursor    // as last read or written
	heir     bool      // the cursor comes from the primaries whose slots this new one took
	lost     int64     // the least Lost, which came with slots from another primary
	replay   bool      // the whole log is due
	missedAt time.Time // since when it has had no cursor, although the log is full

	tried bool  // a sync has ended
	down  bool  // the last probe failed
	err   error // of the last sync
}

func (s *server) state() serverState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

func (s *server) update(change func(*serverState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.known)
}

func (s *server) trusted() bool { return s.epoch.Load()%2 == 1 }

// trustedSince reports whether s was trusted when it had the given epoch, and has been ever since.
func (s *server) trustedSince(epoch uint64) bool { return epoch%2 == 1 && s.epoch.Load() == epoch }

// trust trusts s, unless a reason for distrust arose after it had the given epoch.
func (s *server) trust(epoch uint64) bool { return s.epoch.CompareAndSwap(epoch, epoch|1) }

func (s *server) distrust() { s.update(func(*serverState) { s.distrustLocked() }) }

// distrustLocked notes a reason for distrust. mu must be held.
func (s *server) distrustLocked() {
	s.known.faultAt = time.Now()
	s.endEpochLocked()
}

// endEpochLocked starts a new epoch without trust. mu must be held.
func (s *server) endEpochLocked() {
	for {
		epoch := s.epoch.Load()
		if epoch%2 == 1 {
			s.known.distrustedAt = time.Now()
		}
		if s.epoch.CompareAndSwap(epoch, (epoch|1)+1) {
			return
		}
	}
}

// identify distrusts s if another server has taken its place, and reports whether one has.
func (s *server) identify(info redisconn.ServerInfo) (changed bool) {
	s.update(func(state *serverState) {
		changed = state.identity != info.Identity()
		if changed {
			if state.identity != "" {
				state.retire() // a load balancer leaves them with the former server
			}
			s.distrustLocked()
			state.identity, state.distrustedAt = info.Identity(), time.Now()
		}
	})
	return changed
}

// awaitTrust waits for up to limit, and reports whether s is trusted. It does not wait for a
// server that has been untrusted for some time.
func (s *server) awaitTrust(ctx context.Context, limit time.Duration) bool {
	deadline := s.state().distrustedAt.Add(limit)
	for !s.trusted() && time.Now().Before(deadline) && wait.Sleep(ctx, 5*time.Millisecond) {
	}
	return s.trusted()
}

// watch returns the server for a client that has no connections yet. Each new connection reads the
// server's identity before it serves a request.
func (g *Guard) watch(client *redis.Client) *server {
	g.mu.Lock()
	defer g.mu.Unlock()
	options := client.Options()
	s := g.servers[options.Addr]
	if s == nil {
		s = &server{outage: wait.Outage{
			FailureMessage:  "cannot bring Redis up to date with the revocation log",
			RecoveryMessage: "Redis is up to date with the revocation log",
		}}
		s.known.faultAt = time.Now()
		g.servers[options.Addr] = s
	}
	s.update(func(state *serverState) { state.client, state.retire = client, redisconn.TrackConnections(client) })

	options.OnConnect = func(ctx context.Context, conn *redis.Conn) error {
		info, err := redisconn.ReadServerInfo(ctx, conn)
		if err == nil && s.identify(info) {
			g.wakeUp()
		}
		return err
	}
	return s
}

// A visitHook tells [Guard.Trusted] that a request has used an untrusted node of a cluster. The
// slot map cannot tell that, because it lags behind redirects.
type visitHook struct{ server *server }

type visitKey struct{}

func (visitHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h visitHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		defer h.visited(ctx, h.server.epoch.Load())
		return next(ctx, cmd)
	}
}

func (h visitHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		defer h.visited(ctx, h.server.epoch.Load())
		return next(ctx, cmds)
	}
}

func (h visitHook) visited(ctx context.Context, epoch uint64) {
	if untrusted, ok := ctx.Value(visitKey{}).(*atomic.Pointer[server]); ok && !h.server.trustedSince(epoch) {
		untrusted.Store(h.server)
	}
}

// owner returns the primary for key, or nil if the slot map has none.
func (g *Guard) owner(ctx context.Context, key string) *server {
	if g.cluster == nil {
		return g.single
	}
	node, err := g.cluster.MasterForKey(ctx, key)
	if err != nil {
		return nil
	}
	return g.serverOf(node)
}

func (g *Guard) serverOf(node *redis.Client) *server {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.servers[node.Options().Addr]
}

func (g *Guard) knownPrimaries() []*server {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.primaries
}

// findPrimaries returns the current primaries or, if the cluster does not respond, the last ones.
func (g *Guard) findPrimaries(ctx context.Context) []*server {
	defer g.tried.Store(true)
	if g.cluster == nil {
		return g.knownPrimaries()
	}

	var mu sync.Mutex // ForEachMaster runs the callback concurrently
	var primaries []*server
	err := g.cluster.ForEachMaster(ctx, func(_ context.Context, node *redis.Client) error {
		mu.Lock()
		defer mu.Unlock()
		primaries = append(primaries, g.serverOf(node))
		return nil
	})
	if err != nil {
		return g.knownPrimaries()
	}
	slots := g.slotBoundaries(ctx)

	g.mu.Lock()
	defer g.mu.Unlock()
	if slots != "" && g.slots != "" && slots != g.slots {
		followSlots(g.primaries, primaries)
	}
	for _, s := range g.primaries {
		if !slices.Contains(primaries, s) { // if it is promoted again, it has had other data
			s.distrust()
		}
	}
	g.primaries = primaries
	if slots != "" {
		g.slots = slots
	}
	return primaries
}

// slotBoundaries returns a text that a migration changes and a failover does not, or "".
func (g *Guard) slotBoundaries(ctx context.Context) string {
	ranges, err := g.cluster.ClusterSlots(ctx).Result() //nolint:staticcheck // go-redis routes by it, and the ACL lacks CLUSTER SHARDS
	if err != nil {
		return ""
	}
	var starts []int
	for _, r := range ranges {
		starts = append(starts, r.Start)
	}
	return fmt.Sprint(slices.Sorted(slices.Values(starts)))
}

// followSlots gives the primaries after a migration the faults and the progress of those before
// it, because any of them may have received slots from any other.
func followSlots(before, after []*server) {
	var faultAt time.Time // the latest of an untrusted primary
	lost, progress := int64(0), cursor{}
	for _, s := range before {
		state := s.state()
		progress, lost = state.cursor, max(lost, state.cursor.Lost)
		if !s.trusted() && state.faultAt.After(faultAt) {
			faultAt = state.faultAt
		}
	}
	// A primary that takes the place of another, in a failover, has a history of its own.
	grown := !slices.ContainsFunc(before, func(s *server) bool { return !slices.Contains(after, s) })

	for _, s := range after {
		s.update(func(state *serverState) {
			state.lost = lost
			switch {
			// A replay covers all primaries' keys, so one is enough for each fault. Starting again
			// at every move would keep it from ending before a resharding does.
			case faultAt.After(state.inheritedAt):
				s.endEpochLocked()
				state.replay, state.inheritedAt = true, time.Now()
			case grown && !slices.Contains(before, s):
				state.cursor, state.heir = progress, true
			}
		})
	}
}
