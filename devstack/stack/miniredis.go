package stack

import (
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// infoSections holds the sections of INFO that Signet checks at startup and miniredis lacks.
// The version stands for the commands that miniredis implements. The rest is true of it: it
// never evicts keys, writes nothing to disk and is not a replica.
var infoSections = map[string]string{
	"server":      "# Server\r\nredis_version:7.0.0",
	"memory":      "# Memory\r\nmaxmemory_policy:noeviction",
	"persistence": "# Persistence\r\naof_enabled:0",
	"replication": "# Replication\r\nrole:master",
}

// StartMiniredis starts an embedded Redis on addr. Miniredis expires keys only when its
// FastForward method is called, so StartMiniredis installs a hook that calls FastForward
// before commands run. This makes keys expire in real time.
func StartMiniredis(addr string) (*miniredis.Miniredis, error) {
	m := miniredis.NewMiniRedis()
	if err := m.StartAddr(addr); err != nil {
		return nil, err
	}
	c := clock{redis: m, lastAdvance: time.Now()}
	m.Server().SetPreHook(func(peer *server.Peer, command string, args ...string) bool {
		c.advance()
		if command == "INFO" && len(args) == 1 && infoSections[args[0]] != "" {
			peer.WriteBulk(infoSections[args[0]] + "\r\n")
			return true
		}
		return false // run the command as usual
	})
	return m, nil
}

// A clock keeps miniredis in step with real time.
type clock struct {
	redis *miniredis.Miniredis

	mu          sync.Mutex
	lastAdvance time.Time     // time of the last FastForward
	minInterval time.Duration // minimum delay before the next FastForward
}

// advance moves the miniredis clock to the current time. FastForward is slow because it
// scans every key. To limit that cost, the interval between FastForward calls is at least
// 20 times the duration of the previous call.
func (c *clock) advance() {
	// FastForward needs the miniredis lock. A Lua script holds that lock while it runs, and
	// the script's commands also call advance. To avoid a deadlock, leave the update to a
	// later command if the lock is held.
	//
	// If a script takes the lock right after the Unlock below, FastForward just waits for
	// the script to finish. That cannot deadlock, because TryLock fails for the script's
	// commands.
	if !c.redis.TryLock() {
		return
	}
	c.redis.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	elapsed := now.Sub(c.lastAdvance)
	if elapsed <= c.minInterval {
		return
	}
	c.redis.FastForward(elapsed)
	c.lastAdvance = now
	c.minInterval = 20 * time.Since(now)
}
