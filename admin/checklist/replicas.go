package checklist

import (
	"context"
	"log/slog"
	"time"

	"signet/admin/replicas"
	"signet/config"
	"signet/server/connect"
)

// CheckReplicas lists the replicas that report, and compares their clients; see [replicas.Await].
// It returns an error if Redis cannot be queried.
func (l List) CheckReplicas(ctx context.Context, cfg *config.Config, files replicas.Files, patience time.Duration) error {
	logger := slog.New(slog.DiscardHandler)
	client, err := connect.CommandRedis(cfg.Redis, logger)
	if err != nil {
		return err
	}
	defer client.Close() //nolint:errcheck // read-only

	comparison, err := replicas.Await(ctx, connect.SharedState(cfg, client, logger).Replicas, files, patience)
	if err != nil {
		return err
	}
	l.addComparison(comparison)
	return nil
}

func (l List) addComparison(c *replicas.Comparison) {
	const item = "replicas"
	for _, r := range c.Replicas {
		if !r.Differs() {
			l.add(item, OK, c.Describe(r), "")
		}
	}
	for _, r := range c.Differing() {
		l.Fail(item, c.Describe(r), c.Remedy())
	}

	switch {
	case len(c.Differing()) > 0:
	case c.Gap() != "":
		l.Fail(item, c.Gap(), "check again once every replica runs this version")
	default:
		text, _ := c.Agreement()
		l.add(item, OK, text, "")
	}
}
