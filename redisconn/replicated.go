package redisconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// ErrNotReplicated indicates that a script's write reached the primary, but too few
// replicas acknowledged it. The caller may retry only if the script always writes, even
// when the value is unchanged. This is because WAIT covers only the writes made on its own
// connection, and succeeds immediately if there are none.
var ErrNotReplicated = errors.New("too few replicas acknowledged the write")

// errWait marks a failure of WAIT after the script had succeeded.
var errWait = errors.New("waiting for replicas")

// A ReplicatedWriter runs scripts and waits for Redis replicas to acknowledge their writes.
// It is used for revocations, which must survive the loss of the primary.
//
// It does not make Redis strongly consistent: a failover may still promote a replica that
// never acknowledged the write.
type ReplicatedWriter struct {
	Redis    redis.UniversalClient // required
	Replicas int                   // number of acknowledgments to wait for; zero disables waiting
}

// Run runs script and waits for the replicas. It fails with ErrNotReplicated if too few of
// them acknowledge the write. All keys must be in the same cluster slot.
//
// WAIT (https://redis.io/docs/latest/commands/wait/) must use the same connection as the
// script, so the two are pipelined. The script is sent with EVAL because a pipeline cannot
// fall back from EVALSHA when the script is not cached.
func (w *ReplicatedWriter) Run(ctx context.Context, script *redis.Script, keys []string, args ...any) *redis.Cmd {
	if w.Replicas == 0 {
		return script.Run(ctx, w.Redis, keys, args...)
	}
	if cluster, ok := w.Redis.(*redis.ClusterClient); ok {
		return w.runInCluster(ctx, cluster, script, keys, args)
	}
	return w.runInPipeline(ctx, w.Redis.Pipeline(), script, keys, args)
}

// runInPipeline appends the script and a WAIT command to pipe and executes the pipeline.
// The pipeline may already contain an ASKING command. If both the script and WAIT fail, the
// script's error is returned.
func (w *ReplicatedWriter) runInPipeline(ctx context.Context, pipe redis.Pipeliner, script *redis.Script, keys []string, args []any) *redis.Cmd {
	// Keep WAIT's timeout below the read timeout, so that a slow replica is not mistaken
	// for a broken connection.
	const timeout = 200 * time.Millisecond
	cmd := script.Eval(ctx, pipe, keys, args...)
	wait := pipe.Do(ctx, "WAIT", w.Replicas, timeout.Milliseconds())
	_, _ = pipe.Exec(ctx) // errors are checked per command
	if cmd.Err() != nil {
		return cmd
	}
	acknowledged, err := wait.Int64()
	if err != nil {
		cmd.SetErr(fmt.Errorf("%w: %w", errWait, err))
	} else if acknowledged < int64(w.Replicas) {
		cmd.SetErr(fmt.Errorf("%w: %d of %d within %s", ErrNotReplicated, acknowledged, w.Replicas, timeout))
	}
	return cmd
}

// runInCluster sends the pipeline directly to the slot's primary, because WAIT has no key
// and a cluster pipeline would route it to an arbitrary node. MOVED and ASK redirects are
// followed, which is safe because a node that redirects a command has not executed it.
func (w *ReplicatedWriter) runInCluster(ctx context.Context, cluster *redis.ClusterClient, script *redis.Script, keys []string, args []any) *redis.Cmd {
	const maxAttempts = 4 // same limit as go-redis's cluster client
	node, err := cluster.MasterForKey(ctx, keys[0])
	if err != nil {
		return newFailedCmd(ctx, err)
	}

	pipe := node.Pipeline()
	for attempt := 1; ; attempt++ {
		cmd := w.runInPipeline(ctx, pipe, script, keys, args)
		movedTo, moved := redis.IsMovedError(cmd.Err())
		migratingTo, migrating := redis.IsAskError(cmd.Err())
		redirected := moved || migrating
		if !redirected || attempt == maxAttempts {
			return cmd
		}

		node, err := primaryAt(ctx, cluster, cmp.Or(movedTo, migratingTo), keys[0])
		if err != nil {
			return newFailedCmd(ctx, err)
		}
		pipe = node.Pipeline()
		if migrating {
			pipe.Do(ctx, "ASKING") // required while the node is still importing the slot
		}
	}
}

// newFailedCmd returns an unsent command whose error is set to err.
func newFailedCmd(ctx context.Context, err error) *redis.Cmd {
	cmd := redis.NewCmd(ctx)
	cmd.SetErr(err)
	return cmd
}

// primaryAt returns the primary with the given address or, if there is none, the primary
// for the key's slot. It uses ForEachMaster because that method, unlike ReloadState,
// reloads the topology synchronously.
func primaryAt(ctx context.Context, cluster *redis.ClusterClient, address, key string) (*redis.Client, error) {
	var found atomic.Pointer[redis.Client] // ForEachMaster runs the callback concurrently
	err := cluster.ForEachMaster(ctx, func(_ context.Context, node *redis.Client) error {
		if node.Options().Addr == address {
			found.Store(node)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if node := found.Load(); node != nil {
		return node, nil
	}
	return cluster.MasterForKey(ctx, key)
}
