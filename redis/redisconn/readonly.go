package redisconn

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// An address can keep leading to a former primary for some time, and a connection that only
// reads would never notice. Connections opened within probation of a READONLY error are
// therefore used only for probationLifetime. Probation is longer than the default interval
// of a replica's test writes, so it lasts until the address leads to a primary.
const (
	probation         = time.Minute
	probationLifetime = time.Second
)

// readOnlyHook retires every connection after a READONLY error. go-redis drops only the
// connection that received the error, so token checks would keep reading a former primary,
// which lacks the latest revocations.
//
// Commands in flight are left to finish, because at a passive site, where Redis is a replica
// on purpose, every test write causes this error.
type readOnlyHook struct {
	conns    connSet
	lastSeen atomic.Pointer[time.Time] // when READONLY was last received
}

func (h *readOnlyHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		socket, err := next(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		conn := h.conns.add(socket)
		if seen := h.lastSeen.Load(); seen != nil && time.Since(*seen) < probation {
			time.AfterFunc(probationLifetime, conn.retire)
		}
		return conn, nil
	}
}

func (h *readOnlyHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if isReadOnly(err) {
			h.retireAll()
		}
		return err
	}
}

func (h *readOnlyHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds) // only the first error, which may be a missing key
		if err != nil && slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return isReadOnly(cmd.Err()) }) {
			h.retireAll()
		}
		return err
	}
}

// isReadOnly is like redis.IsReadOnlyError, but does not allocate for a missing key, which is
// the result of nearly every token check.
func isReadOnly(err error) bool {
	return !errors.Is(err, redis.Nil) && redis.IsReadOnlyError(err)
}

func (h *readOnlyHook) retireAll() {
	h.lastSeen.Store(new(time.Now()))
	h.conns.retireAll()
}
