package reconcile

import "time"

// clock relates the clock of a replica to Vault's. Each pair of a declaration and its signature shows how far the
// replica's clock is ahead, but for the milliseconds that Vault takes. Either clock may be set at any time, or stand
// still while its machine sleeps.
type clock struct {
	ahead time.Duration // of Vault's clock, by the latest pair that is not alone
	// offsets has the pairs that were further apart than the margin, by their distance in margins.
	offsets map[int64]offset
}

type offset struct {
	pairs int
	late  *Finding // of the first pair, if its declaration is younger than its signature
}

// enoughDelayed is the number of equally delayed signatures that show another clock. Fewer may have waited for a Vault
// that stood still. No signature comes before its declaration, so there two are enough.
const enoughDelayed = 10

// late is the finding if the declaration is younger than the signature, and no clock explains that.
func (c *clock) compare(declared, signed time.Time, margin time.Duration, late *Finding) {
	ahead := declared.Sub(signed)
	if ahead.Abs() <= margin {
		c.ahead = 0
		return
	}
	if c.offsets == nil {
		c.offsets = map[int64]offset{}
	}
	key := int64(ahead / margin)
	one := c.offsets[key]
	if one.late == nil {
		one.late = late
	}
	one.pairs++
	c.offsets[key] = one
	if n := c.pairsNear(key); n >= enoughDelayed || n > 1 && ahead > 0 {
		c.ahead = ahead
	}
}

func (c *clock) pairsNear(key int64) int {
	return c.offsets[key-1].pairs + c.offsets[key].pairs + c.offsets[key+1].pairs
}

// mostApart returns the longest distance between both clocks that several pairs have shown.
func (c *clock) mostApart(margin time.Duration) (most time.Duration) {
	for key := range c.offsets {
		if c.pairsNear(key) > 1 {
			most = max(most, (time.Duration(key)*margin).Abs()+margin)
		}
	}
	return most
}

// finish adds the findings for declarations that are younger than their signatures, if no other pair is as far apart.
func (c *clock) finish(found *findings) {
	for key, one := range c.offsets {
		if one.late != nil && c.pairsNear(key) == 1 {
			found.add(one.late)
		}
	}
}

// vaultTime returns what Vault's clock showed when the replica's clock showed the given time.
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
