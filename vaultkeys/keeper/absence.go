package keeper

import (
	"context"
	"log/slog"
	"time"

	"signet/internal/waiting"
)

// WarnIfAbsent logs a warning if no keeper runs. It is for a replica, which keeps no rings itself. seen asks Redis
// whether any keeper has the lease.
//
// A keeper may start later than the replica, so WarnIfAbsent asks for a minute, with a pause before each time. If Redis
// fails, it gives up without a warning: a keeper may be running.
func WarnIfAbsent(ctx context.Context, seen func(context.Context) (bool, error), logger *slog.Logger) error {
	const searches = 12
	for range searches {
		if !waiting.Pause(ctx, 5*time.Second) {
			return ctx.Err()
		}
		isRunning, err := seen(ctx)
		if err != nil {
			return nil //nolint:nilerr // the replica's check of Redis reports what is wrong with it
		}
		if isRunning {
			return nil
		}
	}
	logger.WarnContext(ctx, "nobody keeps the key rings: no version is made or retired but by hand", "remedy", "add the section keeper to signet.yaml, or run `signet keeper` beside the replicas")
	return nil
}
