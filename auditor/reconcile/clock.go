package reconcile

import "time"

// A clock tracks the clock skew between a replica and Vault. An intent record and its
// signature form a pair. The difference between their timestamps estimates the skew, with
// an error of at most Vault's latency. Either clock may be stepped or suspended at any
// time.
type clock struct {
	// ahead is how far the replica's clock is ahead of Vault's. It comes from the latest
	// pair, except that a skew beyond [Config.Margin] must be confirmed by other pairs.
	ahead time.Duration
	// offsets groups the pairs whose skew exceeds the margin. It is keyed by the skew
	// divided by the margin.
	offsets map[int64]offset
}

type offset struct {
	pairs int
	late  *Finding // finding for the first pair whose record postdates its signature
}

// minDelayedPairs is how many signatures must lag their records by the same amount before
// the lag is attributed to skew rather than a stalled Vault. If signatures appear to
// precede their records, two pairs are enough, because the record is always written first.
const minDelayedPairs = 10

// compare measures the skew from the timestamps of an intent record and its signature. If
// the record is newer than the signature and clock skew does not explain the difference,
// [clock.finish] reports the given finding.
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

	if n := c.pairsNear(key); n >= minDelayedPairs || (n > 1 && ahead > 0) {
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

// finish reports each record that was written after its signature, unless another pair has
// a similar offset, which would indicate clock skew.
func (c *clock) finish(results *findings) {
	for key, entry := range c.offsets {
		if entry.late != nil && c.pairsNear(key) == 1 {
			results.add(entry.late)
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
