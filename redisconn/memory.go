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
		info := parseInfo(client.Info(ctx, "memory").Val())
		used, _ := strconv.ParseFloat(info["used_memory"], 64) // zero if missing
		limit, _ := strconv.ParseFloat(info["maxmemory"], 64)
		if used <= 0 || limit <= 0 {
			return 0, false
		}
		return used / limit, true
	}
	var mu sync.Mutex // ForEachMaster runs the callback concurrently
	complete = true
	err := cluster.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
		nodeShare, known := MemoryUse(ctx, node)
		mu.Lock()
		defer mu.Unlock()
		share, complete = max(share, nodeShare), complete && known
		return nil
	})
	return share, complete && err == nil
}
