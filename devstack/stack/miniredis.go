package stack

import (
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// StartMiniredis starts an embedded Redis on addr. Miniredis expires keys only on
// FastForward, so a hook calls that before commands to make keys expire in real time.
func StartMiniredis(addr string) (*miniredis.Miniredis, error) {
	m := miniredis.NewMiniRedis()
	if err := m.StartAddr(addr); err != nil {
		return nil, err
	}
	c := clock{redis: m, forwarded: time.Now()}
	m.Server().SetPreHook(func(*server.Peer, string, ...string) bool {
		c.forward()
		return false // run the command as usual
	})
	return m, nil
}

// A clock keeps miniredis in step with real time.
type clock struct {
	redis *miniredis.Miniredis

	mu        sync.Mutex
	forwarded time.Time     // time of the last FastForward
	pause     time.Duration // minimum delay before the next one
}

// forward advances miniredis to the current time. FastForward scans every key, so after each
// call, further calls are skipped for 20 times as long as it took.
func (c *clock) forward() {
	// FastForward needs the miniredis lock, which a Lua script holds while its commands call
	// forward. To avoid a deadlock, leave the update to a later command if the lock is held.
	//
	// If a script takes the lock right after the Unlock below, FastForward just waits for the
	// script to finish. That cannot deadlock, because TryLock fails for the script's commands.
	if !c.redis.TryLock() {
		return
	}
	c.redis.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	elapsed := now.Sub(c.forwarded)
	if elapsed <= c.pause {
		return
	}
	c.redis.FastForward(elapsed)
	c.forwarded = now
	c.pause = 20 * time.Since(now)
}
