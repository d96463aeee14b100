package redisstate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/redis/go-redis/v9"

	"signet/internal/wait"
	"signet/redis/redisconn"
	"signet/vaultkeys/revocationlog"
)

// GuardConfig configures [State.Guard]. Log is required.
type GuardConfig struct {
	Log       *revocationlog.Log
	ClockSkew time.Duration
	// OnLogoutAll, if set, is called when the guard learns of a logout of all users. It must not block.
	OnLogoutAll func()
	Logger      *slog.Logger // defaults to slog.Default()
	Registerer  prometheus.Registerer
	Now         func() time.Time // times the pauses before a catch-up; defaults to time.Now
}

// A Guard writes revocations to the log in Vault, applies that log to Redis, and keeps requests
// from relying on a server that may lack a revocation. The package comment has its rules.
//
// A Guard is safe for concurrent use. A nil *Guard logs nothing and trusts every server.
type Guard struct {
	namespace

	cfg      GuardConfig
	cluster  *redis.ClusterClient // nil unless the client is one
	single   *server              // nil for a cluster
	kinds    map[string]RevocationKind
	restored *prometheus.CounterVec // by kind
	wake     chan struct{}

	logoutAll atomic.Int64 // the latest time seen in either store
	anyLost   atomic.Bool  // some server has a cursor.Lost
	running   atomic.Bool  // Run was called
	tried     atomic.Bool  // the primaries have been looked up

	mu        sync.Mutex         // guards the fields below; never held during a request
	servers   map[string]*server // a cluster's nodes, by address
	primaries []*server
	slots     string // the boundaries of the cluster's slot ranges
}

// Guard returns a guard, and makes the denylist use it. Call it before the Redis client's first
// request. A replica then calls [Guard.Run], and a command [Guard.Observe].
func (s *State) Guard(c GuardConfig) *Guard {
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.OnLogoutAll == nil {
		c.OnLogoutAll = func() {}
	}
	if c.Now == nil {
		c.Now = time.Now
	}

	factory := promauto.With(c.Registerer)
	g := &Guard{
		namespace: s.namespace,
		cfg:       c,
		kinds:     map[string]RevocationKind{},
		wake:      make(chan struct{}, 1),
		servers:   map[string]*server{},
		restored: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "signet_revocations_restored_total",
			Help: "Revocations that Redis lacked and this replica copied from the log in Vault, by kind: session, token, sessions, logout.",
		}, []string{"kind"}),
	}
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "signet_redis_untrusted_servers",
		Help: "Redis primaries that may lack revocations, so that requests which need them receive a 503.",
	}, func() float64 { return float64(g.Status().Untrusted) })

	switch client := s.client.(type) {
	case *redis.ClusterClient:
		g.cluster = client
		client.OnNewNode(func(node *redis.Client) { node.AddHook(visitHook{g.watch(node)}) })
	case *redis.Client:
		g.single = g.watch(client)
		g.primaries = []*server{g.single}
	}

	g.Register(RevocationKind{Name: kindToken, Keys: []string{"jti:"}, Script: markScript})
	s.Denied.guard = g
	return g
}

// ErrUntrusted means that a Redis server may lack revocations.
var ErrUntrusted = errors.New("a Redis server has not caught up with the revocation log in Vault")

// Trusted runs op, which must be idempotent, and fails with [ErrUntrusted] unless each server that
// op used was trusted throughout. It makes no request of its own. Catching up usually takes a few
// milliseconds, so if that has just begun, Trusted waits for it and runs op once more.
func (g *Guard) Trusted(ctx context.Context, op func(context.Context) error) error {
	if g == nil {
		return op(ctx)
	}
	untrusted, err := g.attempt(ctx, op)
	if err == nil && untrusted != nil && g.running.Load() && untrusted.awaitTrust(ctx, redisconn.Timeout(g.client)) {
		untrusted, err = g.attempt(ctx, op)
	}
	if err != nil || untrusted == nil {
		return err
	}
	if cause := untrusted.state().err; cause != nil {
		return fmt.Errorf("%w: %w", ErrUntrusted, cause)
	}
	return ErrUntrusted
}

// attempt runs op, and returns an untrusted server that it used, if there is one.
func (g *Guard) attempt(ctx context.Context, op func(context.Context) error) (untrusted *server, err error) {
	if g.single == nil {
		var visited atomic.Pointer[server]
		err = op(context.WithValue(ctx, visitKey{}, &visited))
		return visited.Load(), err
	}

	epoch := g.single.epoch.Load()
	err = op(ctx)
	if !g.single.trustedSince(epoch) {
		return g.single, err
	}
	return nil, err
}

// LogoutAll returns the time of the last logout of all users in Unix milliseconds, or 0.
func (g *Guard) LogoutAll() int64 {
	if g == nil {
		return 0
	}
	return max(g.logoutAll.Load(), g.cfg.Log.Head().LogoutAll())
}

// Lost returns 0 unless the server that holds key lacks revocations that the log has dropped. All
// that began by the returned time, in Unix milliseconds, must then count as revoked.
func (g *Guard) Lost(ctx context.Context, key string) int64 {
	if g == nil || !g.anyLost.Load() {
		return 0
	}
	if owner := g.owner(ctx, key); owner != nil {
		return owner.state().cursor.Lost
	}
	return g.Status().Lost
}

// GuardStatus describes the primaries as a [Guard] last saw them.
type GuardStatus struct {
	Started   bool  // the guard has tried each primary at least once
	Untrusted int   // how many are not trusted
	Err       error // why one of those has not caught up, if that is known
	Lost      int64 // the latest result of [Guard.Lost] for any of them
}

// Status returns the current status.
func (g *Guard) Status() GuardStatus {
	status := GuardStatus{Started: g.tried.Load()}
	for _, s := range g.knownPrimaries() {
		state := s.state()
		status.Started = status.Started && state.tried
		status.Lost = max(status.Lost, state.cursor.Lost)
		if !s.trusted() {
			status.Untrusted++
			status.Err = cmp.Or(status.Err, state.err)
		}
	}
	return status
}

// syncInterval is how often a replica reads each cursor.
const syncInterval = time.Second

// Run keeps every primary up to date with the log until ctx is done. It always returns nil.
func (g *Guard) Run(ctx context.Context) error {
	g.running.Store(true)
	var syncs sync.WaitGroup
	defer syncs.Wait()
	for ctx.Err() == nil {
		// A primary that is down must not keep the others waiting.
		for _, s := range g.findPrimaries(ctx) {
			if s.syncing.TryLock() {
				syncs.Go(func() { _ = g.syncAndUnlock(ctx, s) }) // it logs the error
			}
		}

		select {
		case <-ctx.Done():
		case <-g.wake:
		case <-time.After(wait.Jitter(syncInterval)):
		}
	}
	return nil
}

// Sync does once what Run does every second, and waits for the result.
func (g *Guard) Sync(ctx context.Context) error {
	var errs error
	for _, s := range g.findPrimaries(ctx) {
		s.syncing.Lock()
		errs = errors.Join(errs, g.syncAndUnlock(ctx, s))
	}
	return errs
}

// Observe prepares the guard for a command, which grants no access and may have no way to write
// to Vault. It trusts every primary, and reads what the replicas have recorded there for
// [Guard.LogoutAll] and [Guard.Lost].
func (g *Guard) Observe(ctx context.Context) error {
	var errs error
	for _, s := range g.findPrimaries(ctx) {
		p, err := g.probe(ctx, s)
		errs = errors.Join(errs, err)
		g.remember(s, p.key, p.cursor)
		s.trust(s.epoch.Load())
	}
	return unavailable("reading a cursor", errs)
}

func (g *Guard) wakeUp() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}
