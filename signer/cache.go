package signer

import (
	"crypto/sha256"
	"sync"
)

// maxGenerationBytes limits the total length of the tokens in one generation of a
// verifiedCache. The entries use 1.4 times that much memory, and up to about four times
// with custom claims.
const maxGenerationBytes = 8 << 20

// verifiedCache caches successful signature verifications. Callers must still check the
// key, validity period and audience on every hit. The zero value is an empty cache.
//
// Entries are keyed by a hash, because tokens are credentials and should not linger in
// memory. The hash covers the whole token, so a token with an altered signature misses the
// cache and is verified again. Such a token may still be valid, since ECDSA signatures are
// malleable.
//
// The cache has two generations. When the recent generation fills up, it replaces the older
// generation, which is discarded.
type verifiedCache struct {
	mu     sync.Mutex
	recent map[[sha256.Size]byte]Token // stored with the Compact field cleared
	older  map[[sha256.Size]byte]Token
	size   int // total length of the recent tokens; at most maxGenerationBytes
}

// get looks up a token. If the token is in the older generation, get promotes it to the
// recent generation.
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
	if c.recent == nil || c.size+size > maxGenerationBytes {
		c.older = c.recent
		c.recent = map[[sha256.Size]byte]Token{}
		c.size = 0
	}
	c.recent[sum] = token
	c.size += size
}
