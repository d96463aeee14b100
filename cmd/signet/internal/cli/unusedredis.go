package cli

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"signet/config"
	"signet/redis/redisconn"
	"signet/server/connect"
)

// A Site is a configuration and a client for its Redis.
type Site struct {
	Config *config.Config
	Redis  redisconn.Client
}

// WarnIfRedisUnused warns about each site to whose Redis and key prefix no replica reports,
// because any Redis accepts a revocation. It takes up to a second in total, so call it after
// revoking at all sites.
func WarnIfRedisUnused(cmd *cobra.Command, sites ...Site) {
	ctx, cancel := context.WithTimeout(cmd.Context(), time.Second)
	defer cancel()
	unused := make([]bool, len(sites))
	var wg sync.WaitGroup
	for i, s := range sites {
		wg.Go(func() { unused[i] = s.isUnused(ctx) })
	}
	wg.Wait()
	for i, s := range sites {
		if unused[i] {
			Warnf(cmd, "a revocation in the Redis at %s may have no effect, because no replica of this deployment has reported there in 12 hours: "+
				"compare name, rings and redis in %s with the replicas' configuration", strings.Join(s.Config.Redis.Addresses, ", "), s.Config.Path())
		}
	}
}

// isUnused reports whether Redis confirms that no replica has reported any of the site's rings.
func (s Site) isUnused(ctx context.Context) bool {
	reports := connect.SharedState(s.Config, s.Redis, slog.New(slog.DiscardHandler)).MaxTTLs
	for _, ring := range s.Config.RingNames() {
		if ttl, err := reports.Largest(ctx, ring); ttl > 0 || err != nil {
			return false
		}
	}
	return true
}
