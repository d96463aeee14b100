package redisstate

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/redis/go-redis/v9"

	"signet/internal/wait"
	"signet/redis/redisconn"
)

// A MemoryGauge measures how full Redis is. It runs apart from the [Canary], so that a server
// that hides the figure or is slow to report it affects nothing else.
type MemoryGauge struct {
	client redis.UniversalClient
	share  atomic.Uint64 // the bits of a float64
}

// MemoryGauge returns a gauge and registers its metric. Call Run to start it.
func (s *State) MemoryGauge(metrics prometheus.Registerer) *MemoryGauge {
	g := &MemoryGauge{client: s.client}
	promauto.With(metrics).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "signet_redis_memory_used_ratio",
		Help: "The share of maxmemory that the fullest Redis primary uses, or 0 if none reports a limit.",
	}, g.Share)
	return g
}

// Run measures once per interval until ctx is done. It always returns nil.
func (g *MemoryGauge) Run(ctx context.Context, interval time.Duration) error {
	for {
		share, _ := redisconn.MemoryUse(ctx, g.client)
		g.share.Store(math.Float64bits(share))
		if !wait.Sleep(ctx, wait.Jitter(interval)) {
			return nil
		}
	}
}

// Share returns the last result of [redisconn.MemoryUse], which is zero if it is unknown.
func (g *MemoryGauge) Share() float64 { return math.Float64frombits(g.share.Load()) }
