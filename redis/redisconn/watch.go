package redisconn

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/finding"
	"signet/internal/wait"
)

const watchInterval = 30 * time.Second

// A watchedSetting can become unsafe while Signet runs, because a restart of Redis undoes a
// change that was not saved, and a failover promotes a server with settings of its own.
type watchedSetting struct {
	name           string // as in redis.conf
	section, field string // as in INFO
	check          func(info map[string]string) findings
}

const (
	evictionSetting   = "maxmemory-policy"
	appendOnlySetting = "appendonly"
)

var watchedSettings = []watchedSetting{
	{evictionSetting, "memory", "maxmemory_policy", checkEviction},
	{appendOnlySetting, "persistence", "aof_enabled", checkPersistence},
}

// WatchSettings keeps the warnings of [LogFindings] about eviction and the append-only file
// up to date until ctx is done. It logs only changes, and passes each update to onWarnings.
//
// It uses only INFO, because each CONFIG GET that an ACL denies would show in Redis's ACL LOG.
func WatchSettings(ctx context.Context, client Client, warnings []finding.Finding, onWarnings func([]finding.Finding), logger *slog.Logger) error {
	for wait.Sleep(ctx, wait.Jitter(watchInterval)) {
		warnings = recheck(ctx, client, warnings, logger)
		onWarnings(warnings)
	}
	return ctx.Err()
}

// recheck returns a copy of warnings that reflects every watched setting.
func recheck(ctx context.Context, client Client, warnings []finding.Finding, logger *slog.Logger) []finding.Finding {
	for _, s := range watchedSettings {
		warnings = s.update(ctx, client, warnings, logger)
	}
	return warnings
}

// update returns a copy of warnings that reflects the setting's current value. A warning stays
// until every primary has reported another value, so an outage neither clears nor repeats it.
func (s watchedSetting) update(ctx context.Context, client Client, warnings []finding.Finding, logger *slog.Logger) []finding.Finding {
	found, complete := s.read(ctx, client)
	logFindings(ctx, logger, slices.DeleteFunc(slices.Clone(found), func(f finding.Finding) bool {
		return slices.ContainsFunc(warnings, func(w finding.Finding) bool { return w.Problem == f.Problem })
	}))

	kept := slices.DeleteFunc(slices.Clone(warnings), func(w finding.Finding) bool {
		return complete && w.Setting == s.name
	})
	if len(kept) < len(warnings) && len(found) == 0 {
		logger.InfoContext(ctx, "Redis setting is now safe", "setting", s.name)
	}
	return summarize(append(kept, found...))
}

// read checks the setting on every primary, and reports whether they all revealed it.
func (s watchedSetting) read(ctx context.Context, client redis.UniversalClient) (found findings, complete bool) {
	cluster, ok := client.(*redis.ClusterClient)
	if !ok {
		info := parseInfo(client.Info(ctx, s.section).Val())
		// Redis reports aof_enabled:0 while it loads its append-only file, or a primary's data.
		if info[s.field] == "" || info["loading"] == "1" || info["async_loading"] == "1" {
			return nil, false
		}
		// A rewrite clears no warning, because a file that was enabled again still has its old size.
		found = s.check(info)
		return found, len(found) > 0 || s.name != appendOnlySetting || !rewriting(info)
	}

	var mu sync.Mutex // ForEachMaster runs the callback concurrently
	var revealed []bool
	err := cluster.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
		nodeFound, nodeComplete := s.read(ctx, node)
		mu.Lock()
		defer mu.Unlock()
		found = append(found, nodeFound.withAddress(node.Options().Addr)...)
		revealed = append(revealed, nodeComplete)
		return nil
	})
	return found, err == nil && len(revealed) > 0 && !slices.Contains(revealed, false)
}
