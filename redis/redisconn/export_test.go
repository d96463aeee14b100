package redisconn

import (
	"time"

	"github.com/redis/go-redis/v9"
)

// SetPollInterval sets how often the client looks for the primary's address.
func (c *Config) SetPollInterval(interval time.Duration) { c.pollInterval = interval }

// SetDialer replaces the TCP dialer, and with it the resolution of host names.
func (c *Config) SetDialer(dial redis.DialHook) { c.dial = dial }

// DetachDial wraps dial in the hook that every client uses.
func DetachDial(dial redis.DialHook, timeout time.Duration) redis.DialHook {
	return detachedDialHook{timeout: timeout}.DialHook(dial)
}

// Recheck is one round of WatchSettings.
var Recheck = recheck

// CheckPersistence returns the warnings of the startup check, given the fields of INFO.
var CheckPersistence = checkPersistence
