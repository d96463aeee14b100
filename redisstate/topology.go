package redisstate

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"
)

var errShardsSkipped = errors.New("CLUSTER SHARDS is not used")

// clusterSlotsHook makes go-redis discover the cluster's topology with CLUSTER SLOTS.
//
// go-redis tries CLUSTER SHARDS first and falls back to CLUSTER SLOTS if that fails. The
// ACL in deploy/redis/users.acl does not allow CLUSTER SHARDS, so without this hook every
// topology reload would add a denial to the ACL log.
type clusterSlotsHook struct{}

func (clusterSlotsHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (clusterSlotsHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if _, ok := cmd.(*redis.ClusterShardsCmd); ok {
			return errShardsSkipped
		}
		return next(ctx, cmd)
	}
}

func (clusterSlotsHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
