package redisconn

import (
	"time"

	"github.com/redis/go-redis/v9"
)

// SetSentinelPoll sets how often the client asks the Sentinel for the primary's address.
func (c *Config) SetSentinelPoll(interval time.Duration) { c.sentinelPoll = interval }

// DetachDial wraps dial in the hook that every client uses.
func DetachDial(dial redis.DialHook, timeout time.Duration) redis.DialHook {
	return detachedDialHook{timeout: timeout}.DialHook(dial)
}
