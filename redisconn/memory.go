package redisconn

import (
	"context"
	"strconv"
	"sync"

	"github.com/redis/go-redis/v9"
)

// MemoryUse returns the share of maxmemory that the fullest primary uses. It ignores primaries
// that are unreachable or report no limit, and complete is false if there are any.
func MemoryUse(ctx context.Context, client redis.UniversalClient) (share float64, complete bool) {
	cluster, ok := client.(*redis.ClusterClient)
	if !ok {
		return memoryShare(client.Info(ctx, "memory").Val())
	}

	var mu sync.Mutex // ForEachMaster runs the callback concurrently
	var primaries, limited int
	err := cluster.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
		nodeShare, known := MemoryUse(ctx, node)
		mu.Lock()
		defer mu.Unlock()
		share = max(share, nodeShare)
		primaries++
		if known {
			limited++
		}
		return nil
	})
	return share, err == nil && limited > 0 && limited == primaries
}

// memoryShare reads the output of INFO memory. Like Redis, it does not count the buffers for
// replicas and the append-only file toward the limit.
func memoryShare(text string) (share float64, known bool) {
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
		return 0, false
	}
	return used / limit, true
}
