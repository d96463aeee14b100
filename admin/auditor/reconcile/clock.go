package reconcile

import "time"

// A clock tracks the skew between a replica and Vault. Each pair of an intent record and its
// signature measures the skew to within Vault's latency. Either side's clock may be stepped or
// suspended at any time.
type clock struct {
	ahead time.Duration // replica minus Vault, from the latest corroborated pair
	// offsets groups the pairs whose skew exceeds the margin. The key is the skew divided by
	// the margin.
	offsets map[int64]offset
}

type offset struct {
	pairs int
	late  *Finding // for the first pair, if it was recorded after signing
}

// minDelayedPairs is the number of signatures that must lag their records by the same amount to
// indicate skew. With fewer, the cause could be a stalled Vault. Two pairs are enough to indicate
// skew in the opposite direction, because signing never happens before the record is written.
const minDelayedPairs = 10

// compare adds the times of an intent record and its signature. If the record is newer than the
// signature and skew does not explain that, finish reports the given finding.
func (c *clock) compare(recorded, signed time.Time, margin time.Duration, late *Finding) {
	ahead := recorded.Sub(signed)
	if ahead.Abs() <= margin {
		c.ahead = 0
		return
	}
	if c.offsets == nil {
		c.offsets = map[int64]offset{}
	}
	key := int64(ahead / margin)
	entry := c.offsets[key]
	if entry.late == nil {
		entry.late = late
	}
	entry.pairs++
	c.offsets[key] = entry
	if n := c.pairsNear(key); n >= minDelayedPairs || n > 1 && ahead > 0 {
		c.ahead = ahead
	}
}

func (c *clock) pairsNear(key int64) int {
	return c.offsets[key-1].pairs + c.offsets[key].pairs + c.offsets[key+1].pairs
}

// maxSkew returns the largest skew that several pairs agree on.
func (c *clock) maxSkew(margin time.Duration) (skew time.Duration) {
	for key := range c.offsets {
		if c.pairsNear(key) > 1 {
			skew = max(skew, (time.Duration(key)*margin).Abs()+margin)
		}
	}
	return skew
}

// finish reports the late records whose offset no other pair shares.
func (c *clock) finish(found *findings) {
	for key, entry := range c.offsets {
		if entry.late != nil && c.pairsNear(key) == 1 {
			found.add(entry.late)
		}
	}
}

// vaultTime converts a replica timestamp to Vault's clock.
func (c *clock) vaultTime(at time.Time) time.Time { return at.Add(-c.ahead) }

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
