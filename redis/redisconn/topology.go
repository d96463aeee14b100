package redisconn

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

var errShardsSkipped = errors.New("CLUSTER SHARDS is not used")

// clusterSlotsHook makes go-redis discover the cluster's topology with CLUSTER SLOTS. Each
// node needs its own hook.
//
// go-redis tries CLUSTER SHARDS first and falls back to CLUSTER SLOTS if that fails. The
// ACL in deploy/redis/users.acl does not allow CLUSTER SHARDS, so without this hook every
// topology reload would add a denial to the ACL log.
//
// If both commands fail, go-redis reports only the first error. The hook therefore sends
// CLUSTER SLOTS in place of the first command, and either returns its error or saves its
// response for the second.
type clusterSlotsHook struct {
	passthroughHook

	saved atomic.Pointer[redis.ClusterSlotsCmd]
}

func (*clusterSlotsHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *clusterSlotsHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		switch cmd := cmd.(type) {
		case *redis.ClusterShardsCmd:
			h.saved.Store(nil) // a canceled reload may have left a response behind
			slots := redis.NewClusterSlotsCmd(ctx, "cluster", "slots")
			if err := next(ctx, slots); err != nil {
				return err
			}
			h.saved.Store(slots)
			return errShardsSkipped
		case *redis.ClusterSlotsCmd:
			if slots := h.saved.Swap(nil); slots != nil {
				cmd.SetVal(slots.Val())
				return nil
			}
		}
		return next(ctx, cmd)
	}
}
