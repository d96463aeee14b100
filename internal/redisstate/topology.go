package redisstate

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"
)

var errShardsSkipped = errors.New("CLUSTER SHARDS is not used")

// skipClusterShards is a hook that makes go-redis discover the cluster with CLUSTER SLOTS.
//
// go-redis tries CLUSTER SHARDS first and falls back if the command fails. The ACL in
// deploy/redis/users.acl does not allow it, so every topology reload would otherwise add a
// denial to ACL LOG.
type skipClusterShards struct{}

func (skipClusterShards) DialHook(next redis.DialHook) redis.DialHook { return next }

func (skipClusterShards) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if _, ok := cmd.(*redis.ClusterShardsCmd); ok {
			return errShardsSkipped
		}
		return next(ctx, cmd)
	}
}

func (skipClusterShards) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
