package signer

import (
	"crypto/sha256"
	"maps"
	"sync"
	"time"
)

// maxVerified is how many live tokens a verifiedCache is sure to hold. It takes 10 to 20 MiB then.
const maxVerified = 200_000

// A verifiedCache remembers the tokens whose signatures are valid. The zero value is an empty cache.
//
// It does not keep their claims, because parsing a token again costs little beside verifying it,
// and claims can take a hundred times the memory.
//
// Entries are keyed by a hash, because tokens are credentials and should not linger in
// memory. The hash covers the whole token, so a token with an altered signature misses the
// cache and is verified again. Such a token may still be valid, since ECDSA signatures are
// malleable.
type verifiedCache struct {
	mu       sync.Mutex
	expiries map[[sha256.Size]byte]int64 // in Unix seconds
	sweepAt  int                         // the number of entries at which add sweeps
}

func (c *verifiedCache) has(hash [sha256.Size]byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.expiries[hash]
	return ok
}

func (c *verifiedCache) add(hash [sha256.Size]byte, expiry, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.expiries == nil {
		c.expiries = map[[sha256.Size]byte]int64{}
	}

	if len(c.expiries) >= c.sweepAt {
		c.sweep(now.Unix())
	}
	c.expiries[hash] = expiry.Unix()
}

// sweep deletes the expired tokens, and then random ones beyond maxVerified. Deleting the least
// recently used would miss at every check once too many tokens take turns. mu must be held.
func (c *verifiedCache) sweep(now int64) {
	maps.DeleteFunc(c.expiries, func(_ [sha256.Size]byte, expiry int64) bool { return expiry < now })
	for hash := range c.expiries {
		if len(c.expiries) <= maxVerified {
			break
		}
		delete(c.expiries, hash)
	}

	// A sweep visits every entry, so the next one waits until the cache has grown.
	const minGrowth = 1000
	c.sweepAt = len(c.expiries) + max(minGrowth, len(c.expiries)/16)
}
