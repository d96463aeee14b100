package cli

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/config"
	"signet/redisconn"
	"signet/server/connect"
)

// WarnIfRedisUnused warns if no replica reports to the Redis and prefix that cfg names, because
// any Redis accepts a revocation. Call it after the revocation, which it must not delay.
func WarnIfRedisUnused(cmd *cobra.Command, cfg *config.Config, client redisconn.Client) {
	ctx, cancel := context.WithTimeout(cmd.Context(), time.Second)
	defer cancel()
	reports := connect.SharedState(cfg, client, slog.New(slog.DiscardHandler)).MaxTTLs
	for _, ring := range cfg.RingNames() {
		if ttl, err := reports.Largest(ctx, ring); ttl > 0 || err != nil {
			return
		}
	}
	cmd.PrintErrf("warning: a revocation in the Redis at %s may have no effect, because no replica of this deployment has reported there in 12 hours: "+
		"compare name, rings and redis in %s with the replicas' configuration\n", strings.Join(cfg.Redis.Addresses, ", "), cfg.Path())
}
