package redisconn

import (
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/redis/go-redis/v9"
)

// MemoryUse returns the share of maxmemory that the fullest primary uses, and the smallest
// maxmemory in bytes. The share ignores primaries that are unreachable or report no limit, and
// the limit is zero if there are any.
func MemoryUse(ctx context.Context, client redis.UniversalClient) (share, limit float64) {
	cluster, ok := client.(*redis.ClusterClient)
	if !ok {
		return memoryShare(client.Info(ctx, "memory").Val())
	}

	var mu sync.Mutex // ForEachMaster runs the callback concurrently
	var limits []float64
	err := cluster.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
		nodeShare, nodeLimit := MemoryUse(ctx, node)
		mu.Lock()
		defer mu.Unlock()
		share = max(share, nodeShare)
		limits = append(limits, nodeLimit)
		return nil
	})
	if err != nil || len(limits) == 0 {
		return share, 0
	}
	return share, slices.Min(limits)
}

// memoryShare reads the output of INFO memory. Like Redis, it does not count the buffers for
// replicas and the append-only file toward the limit.
func memoryShare(text string) (share, limit float64) {
	info := parseInfo(text)
	size := func(field string) float64 {
		n, err := strconv.ParseUint(info[field], 10, 64)
		if err != nil {
			return 0
		}
		return float64(n)
	}
	used, limit := size("used_memory")-size("mem_not_counted_for_evict"), size("maxmemory")
	if used <= 0 || limit == 0 {
		return 0, 0
	}
	return used / limit, limit
}
