package keeper

import (
	"context"
	"log/slog"
	"time"

	"signet/internal/wait"
)

// WarnIfAbsent logs a warning if no keeper is running. It is meant for replicas that do not
// run an in-process keeper. The leaseHeld function reports whether any keeper holds the
// lease.
//
// A keeper may start after the replica does, so WarnIfAbsent polls for a minute before it
// warns. If a Redis request fails, WarnIfAbsent returns without a warning, since it cannot
// tell whether a keeper is running.
func WarnIfAbsent(ctx context.Context, leaseHeld func(context.Context) (bool, error), logger *slog.Logger) error {
	const attempts = 12
	for range attempts {
		if !wait.Sleep(ctx, 5*time.Second) {
			return ctx.Err()
		}
		running, err := leaseHeld(ctx)
		if err != nil {
			return nil //nolint:nilerr // the replica's Redis health check reports the failure
		}
		if running {
			return nil
		}
	}
	logger.WarnContext(ctx, "no keeper is running; keys will not be rotated or retired automatically", "check", "keeper", "remedy", "add a keeper section to signet.yaml, or run `signet keeper` alongside the replicas")
	return nil
}
