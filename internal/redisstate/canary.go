package redisstate

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/redis/go-redis/v9"

	"signet/internal/waiting"
)

// Canary writes to Redis again and again, so that operators learn of an outage before a user meets it. A read would
// not do: a Redis that is full, or has become a replica, answers reads and refuses logins.
type Canary struct {
	writer ReplicatedWriter
	key    string
	fault  atomic.Value // a string, see Fault
}

var canaryScript = redis.NewScript(`return redis.call('SET', KEYS[1], '1', 'PX', 1000)`)

// Canary returns a canary and registers its gauge. It writes nothing before Run.
func (s *State) Canary(metrics prometheus.Registerer) *Canary {
	// Installations allow only certain keys. No token's id has a colon.
	c := &Canary{writer: s.Denied.durable, key: s.Denied.key("canary:" + rand.Text())}
	promauto.With(metrics).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "signet_redis_up",
		Help: "0 if Redis did not take the last trial write, or too few of its replicas have it; else 1.",
	}, func() float64 {
		if c.Fault() != "" {
			return 0
		}
		return 1
	})
	return c
}

// Run writes once in each interval until ctx ends, and logs when the fault changes. It returns nil.
func (c *Canary) Run(ctx context.Context, interval time.Duration, logger *slog.Logger) error {
	outage := waiting.Outage{Begins: "redis does not take a trial write", Ends: "redis takes writes again"}
	for {
		err := c.writer.Run(ctx, canaryScript, []string{c.key}).Err()
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the process ends
		}
		fault := faultOf(err)
		c.fault.Store(fault)
		outage.LogCause(logger, err, fault)
		if !waiting.Pause(ctx, waiting.Jitter(interval)) {
			return nil
		}
	}
}

// Fault says what was wrong with Redis at the last write, such as "is full"; "" = nothing. The text has no address.
func (c *Canary) Fault() string {
	fault, _ := c.fault.Load().(string)
	return fault
}

func faultOf(err error) string {
	switch {
	case err == nil:
		return ""
	case isFull(err):
		return "is full"
	case IsAccessDenied(err):
		return "refuses Signet's user"
	case errors.Is(err, ErrNotReplicated), hasPrefix(err, "NOREPLICAS"):
		return "has too few replicas"
	case hasPrefix(err, "READONLY", "MISCONF"):
		return "takes no writes"
	}
	return "does not answer"
}
