package redisstate

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/redis/go-redis/v9"

	"signet/internal/netfault"
	"signet/internal/wait"
	"signet/redis/redisconn"
)

// A Canary writes to Redis periodically so that operators detect an outage before users do.
// Reads would not be enough, because a Redis server that is out of memory or has been
// demoted to a replica still serves reads while logins fail.
type Canary struct {
	client redis.UniversalClient
	key    string
	fault  atomic.Value // holds the string that Fault returns
	full   atomic.Bool
}

var canaryScript = redis.NewScript(`return redis.call('SET', KEYS[1], '1', 'PX', 1000)`)

// Canary returns a canary and registers its gauge. Call Run to start it.
func (s *State) Canary(metrics prometheus.Registerer) *Canary {
	// Use the denylist's key prefix, which existing Redis ACLs already allow. The key cannot
	// collide with a denylist entry, because token IDs never contain a colon.
	c := &Canary{client: s.client, key: s.Denied.key("canary:" + rand.Text())}
	promauto.With(metrics).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "signet_redis_up",
		Help: "1 if Redis accepted the last test write, 0 otherwise.",
	}, func() float64 {
		if c.Fault() != "" {
			return 0
		}
		return 1
	})
	return c
}

// Run writes to Redis once per interval until ctx is done. It logs a message whenever the
// cause of a failure changes. It always returns nil.
func (c *Canary) Run(ctx context.Context, interval time.Duration, logger *slog.Logger) error {
	outage := wait.Outage{FailureMessage: "Redis test write failed", RecoveryMessage: "Redis is accepting writes again"}
	for {
		err := canaryScript.Run(ctx, c.client, []string{c.key}).Err()
		if ctx.Err() != nil {
			return nil //nolint:nilerr // shutting down
		}

		fault := redisconn.DescribeFault(err)
		// Network errors vary from one attempt to the next, so they count as one cause in
		// the log.
		outage.LogCause(logger, err, fault)
		if fault == netfault.NotResponding {
			fault = cmp.Or(netfault.Describe(err), fault)
		}
		c.full.Store(redisconn.IsFull(err))
		c.fault.Store(fault)

		if !wait.Sleep(ctx, wait.Jitter(interval)) {
			return nil
		}
	}
}

// Fault describes why the last write failed. The result completes a sentence that starts
// with "Redis", as in "is out of memory". It is empty after a successful write and never
// contains a network address.
func (c *Canary) Fault() string {
	fault, _ := c.fault.Load().(string)
	return fault
}

// Full reports whether the last write failed because Redis is out of memory.
func (c *Canary) Full() bool { return c.full.Load() }
