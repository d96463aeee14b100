// Package refreshtest provides a session store and MAC keys for tests.
package refreshtest

import (
	"cmp"
	"time"

	"signet/config"
	"signet/refresh"
)

// New returns a store for tests. Required settings that are unset in c get the same
// defaults as in signet.yaml, except that the timeout is long enough for a busy machine.
func New(c refresh.Config) *refresh.Store {
	c.Idle = cmp.Or(c.Idle, config.DefaultIdle)
	c.Absolute = cmp.Or(c.Absolute, config.DefaultAbsolute)
	// A tombstone must outlive any access token, so use the maximum token lifetime plus
	// three times the clock skew (see jws.RetentionAfterExpiry).
	c.TombstoneTTL = cmp.Or(c.TombstoneTTL, config.MaxTTLCap+3*config.DefaultClockSkew)
	c.Timeout = cmp.Or(c.Timeout, 30*time.Second)
	return refresh.New(c)
}
