package signer

import (
	"crypto/sha256"
	"sync"
)

// maxRecent limits the total length in bytes of the tokens in a cache generation. Their
// parsed claims use about as much memory.
const maxRecent = 8 << 20

// verifiedCache caches successful signature verifications. Callers must still check the
// key, validity period and audience on every hit. The zero value is an empty cache.
//
// Entries are keyed by a hash of the whole token, because tokens are credentials and
// should not linger in memory. A token with an altered signature therefore misses the
// cache and is verified again. It may still be valid, since ECDSA signatures are malleable.
//
// The cache has two generations. When recent fills up, it replaces older.
type verifiedCache struct {
	mu     sync.Mutex
	recent map[[sha256.Size]byte]Token // with Compact cleared
	older  map[[sha256.Size]byte]Token
	size   int // total token length in recent; at most maxRecent
}

// get looks up a token, promoting it if it is in the older generation.
func (c *verifiedCache) get(compact string) (Token, bool) {
	sum := sha256.Sum256([]byte(compact))
	c.mu.Lock()
	defer c.mu.Unlock()
	token, ok := c.recent[sum]
	if !ok {
		token, ok = c.older[sum]
		if ok {
			c.add(sum, token, len(compact))
		}
	}
	token.Compact = compact
	return token, ok
}

func (c *verifiedCache) put(token Token) {
	sum := sha256.Sum256([]byte(token.Compact))
	size := len(token.Compact)
	token.Compact = ""
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(sum, token, size)
}

// add inserts a token, starting a new generation if necessary. mu must be held.
func (c *verifiedCache) add(sum [sha256.Size]byte, token Token, size int) {
	if c.recent == nil || c.size+size > maxRecent {
		c.older = c.recent
		c.recent = map[[sha256.Size]byte]Token{}
		c.size = 0
	}
	c.recent[sum] = token
	c.size += size
}
