package redisstate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// ErrNotReplicated means that the primary has the write, but too few replicas have it. The caller may run
// the script again. For that, the script must always write its value, even if the primary has the value
// already: WAIT waits only for the writes of its own connection. Without a write it succeeds at once, although
// replicas may lack the value.
var ErrNotReplicated = errors.New("too few replicas have the write")

// ReplicatedWriter runs scripts and waits until replicas of Redis have the writes too. It is for
// revocations, which must not be lost if the primary fails.
//
// It does not make Redis consistent: after a failover, a replica that never acknowledged the write may
// become the primary. A confirmed write is known to be on the primary and on as many replicas as the field
// Replicas says, and nothing more.
type ReplicatedWriter struct {
	Redis    redis.UniversalClient // required
	Replicas int                   // how many replicas must have a write; 0 = Run does not wait for any
}

// Run runs a script and waits for the replicas. All keys of the script must be in one slot. The error is
// ErrNotReplicated if too few replicas have acknowledged the writes.
//
// WAIT waits for the writes of the connection that it comes through
// (https://redis.io/docs/latest/commands/wait/), so the script and WAIT go through one connection, in a
// pipeline. The script is sent as EVAL. EVALSHA is shorter, but fails if the server does not know the
// script, and a pipeline cannot send it again as EVAL.
func (w *ReplicatedWriter) Run(ctx context.Context, script *redis.Script, keys []string, args ...any) *redis.Cmd {
	if w.Replicas == 0 {
		return script.Run(ctx, w.Redis, keys, args...)
	}
	if cluster, ok := w.Redis.(*redis.ClusterClient); ok {
		return w.runInCluster(ctx, cluster, script, keys, args)
	}
	return w.runInPipeline(ctx, w.Redis.Pipeline(), script, keys, args)
}

// runInPipeline adds the script and WAIT to a pipeline and sends it. The pipeline may already have the
// command ASKING, see runInCluster. The error of the result is that of the script, or else that of WAIT.
func (w *ReplicatedWriter) runInPipeline(ctx context.Context, pipe redis.Pipeliner, script *redis.Script, keys []string, args []any) *redis.Cmd {
	// Shorter than the client's read timeout. Otherwise a slow replica would look like a broken connection.
	const timeout = 200 * time.Millisecond
	cmd := script.Eval(ctx, pipe, keys, args...)
	wait := pipe.Do(ctx, "WAIT", w.Replicas, timeout.Milliseconds())
	_, _ = pipe.Exec(ctx) // cmd and wait have their errors
	if cmd.Err() != nil {
		return cmd
	}
	acknowledged, err := wait.Int64()
	if err != nil {
		cmd.SetErr(fmt.Errorf("waiting for replicas: %w", err))
	} else if acknowledged < int64(w.Replicas) {
		cmd.SetErr(fmt.Errorf("%w: %d of %d within %s", ErrNotReplicated, acknowledged, w.Replicas, timeout))
	}
	return cmd
}

// runInCluster sends the pipeline to the primary of the keys' slot. The client's own pipeline would not
// do: it sends WAIT, which has no key, to any node.
//
// If the slot has moved, the node answers MOVED, or ASK while the slot is moving. It has written nothing
// then, so the script can be sent again to the node that the answer names.
func (w *ReplicatedWriter) runInCluster(ctx context.Context, cluster *redis.ClusterClient, script *redis.Script, keys []string, args []any) *redis.Cmd {
	const tries = 4 // as many as the cluster's client makes for other commands
	node, err := cluster.MasterForKey(ctx, keys[0])
	if err != nil {
		return failed(ctx, err)
	}
	pipe := node.Pipeline()
	for try := 1; ; try++ {
		cmd := w.runInPipeline(ctx, pipe, script, keys, args)
		movedTo, hasMoved := redis.IsMovedError(cmd.Err())
		movingTo, isMoving := redis.IsAskError(cmd.Err())
		isRedirected := hasMoved || isMoving
		if !isRedirected || try == tries {
			return cmd
		}
		node, err := primaryAt(ctx, cluster, cmp.Or(movedTo, movingTo), keys[0])
		if err != nil {
			return failed(ctx, err)
		}
		pipe = node.Pipeline()
		if isMoving {
			pipe.Do(ctx, "ASKING") // without it, the node refuses commands for a slot that is still moving to it
		}
	}
}

// failed returns a command with an error that kept it from being sent.
func failed(ctx context.Context, err error) *redis.Cmd {
	cmd := redis.NewCmd(ctx)
	cmd.SetErr(err)
	return cmd
}

// primaryAt returns the primary at an address, or the primary of the key's slot if none has that address.
// It goes through ForEachMaster because that reads the layout of the cluster again before it returns.
// ReloadState would only begin to read it in the background.
func primaryAt(ctx context.Context, cluster *redis.ClusterClient, address, key string) (*redis.Client, error) {
	var found atomic.Pointer[redis.Client] // ForEachMaster calls the function for all primaries at the same time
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
