package redisstate

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/redis/go-redis/v9"

	"signet/internal/netfault"
	"signet/internal/wait"
)

// A Canary writes to Redis periodically so that operators detect an outage before users do.
// Reads would not be enough, because a Redis server that is out of memory or has been
// demoted to a replica still serves reads while logins fail.
type Canary struct {
	writer ReplicatedWriter
	key    string
	fault  atomic.Value // holds the string that Fault returns
}

var canaryScript = redis.NewScript(`return redis.call('SET', KEYS[1], '1', 'PX', 1000)`)

// Canary returns a canary and registers its gauge. Call Run to start it.
func (s *State) Canary(metrics prometheus.Registerer) *Canary {
	// Use the denylist's key prefix, which existing Redis ACLs already allow. The key cannot
	// collide with a denylist entry, because token IDs never contain a colon.
	c := &Canary{writer: s.Denied.durable, key: s.Denied.key("canary:" + rand.Text())}
	promauto.With(metrics).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "signet_redis_up",
		Help: "1 if Redis accepted the last test write and enough Redis replicas acknowledged it, 0 otherwise.",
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
		err := c.writer.Run(ctx, canaryScript, []string{c.key}).Err()
		if ctx.Err() != nil {
			return nil //nolint:nilerr // shutting down
		}
		fault := describeFault(err)
		// Network errors vary from one attempt to the next, so they count as one cause in
		// the log.
		outage.LogCause(logger, err, fault)
		if fault == netfault.NotResponding {
			fault = cmp.Or(netfault.Describe(err.Error()), fault)
		}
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

func describeFault(err error) string {
	switch {
	case err == nil:
		return ""
	case isFull(err):
		return "is out of memory"
	case IsAuthError(err):
		return "is rejecting Signet's user name or password"
	case IsAccessDenied(err):
		return "is denying access to Signet's ACL user"
	case errors.Is(err, ErrNotReplicated), hasErrorPrefix(err, "NOREPLICAS"):
		return "has too few replicas"
	case redis.IsReadOnlyError(err):
		return "is a read-only replica"
	case hasErrorPrefix(err, "MISCONF"):
		return "is rejecting writes because it cannot save its data"
	case hasErrorPrefix(err, "LOADING"):
		return "is still loading its data"
	case hasErrorPrefix(err, "CLUSTERDOWN"):
		return "reports that its cluster is down"
	case hasErrorPrefix(err, "MOVED"):
		return "is a cluster node, but redis.cluster is not set"
	case hasErrorPrefix(err, "This instance has cluster support disabled"):
		return "is not a cluster, but redis.cluster is set"
	case errors.Is(err, errUnknownPrimary):
		return "has no primary with the name in redis.master_name"
	case hasErrorPrefix(err, ""): // any other error reply
		return "is rejecting Signet's test write"
	}
	return netfault.NotResponding
}
