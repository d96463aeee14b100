package signer

import (
	"crypto/sha256"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	// maxVerified is how many live tokens a verifiedCache is sure to hold. Without their claims,
	// they take 14 to 28 MiB.
	maxVerified = 200_000
	// maxClaimsBytes limits the memory for the claims of those tokens.
	maxClaimsBytes = 10 << 20
)

// A verifiedCache remembers the tokens whose signatures are valid. Callers must still check the
// key, validity period and audience on every hit. The zero value is an empty cache.
//
// It keeps a token's claims only while they fit. They can take a hundred times as much memory as
// the entry, whereas parsing them again costs a tenth as much as verifying the signature.
//
// Entries are keyed by a hash, because tokens are credentials and should not linger in
// memory. The hash covers the whole token, so a token with an altered signature misses the
// cache and is verified again. Such a token may still be valid, since ECDSA signatures are
// malleable.
type verifiedCache struct {
	mu          sync.Mutex
	entries     map[tokenHash]verifiedEntry
	claimsBytes int // the total size of the entries' parsed tokens
	sweepAt     int // the number of entries at which add sweeps
}

type tokenHash [sha256.Size]byte

type verifiedEntry struct {
	expiry int64        // in Unix seconds
	parsed *parsedToken // nil if it did not fit
}

// get reports whether a token is verified, and returns its parsed form if the cache has that.
func (c *verifiedCache) get(hash tokenHash) (parsed *parsedToken, verified bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry, verified := c.entries[hash]
	return entry.parsed, verified
}

// add remembers a token until expiry.
func (c *verifiedCache) add(hash tokenHash, parsed *parsedToken, expiry, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[tokenHash]verifiedEntry{}
	}
	if len(c.entries) >= c.sweepAt {
		c.sweep(now.Unix())
	}

	entry := c.entries[hash] // concurrent checks can add a token twice
	entry.expiry = expiry.Unix()
	if entry.parsed == nil && c.claimsBytes+parsed.size <= maxClaimsBytes {
		entry.parsed = parsed
		c.claimsBytes += parsed.size
	}
	c.entries[hash] = entry
}

// sweep deletes the expired tokens, and then random ones beyond maxVerified. Deleting the least
// recently used would miss at every check once too many tokens take turns. mu must be held.
func (c *verifiedCache) sweep(now int64) {
	c.deleteFunc(func(entry verifiedEntry) bool { return entry.expiry < now })
	if unvisited := len(c.entries); unvisited > maxVerified {
		// Deleting the first in the map's order would empty a few of its tables, and let the others grow.
		c.deleteFunc(func(verifiedEntry) bool {
			unvisited--
			return rand.IntN(unvisited+1) < len(c.entries)-maxVerified //nolint:gosec // G404: no secret
		})
	}

	// A sweep visits every entry, so the next one waits until the cache has grown.
	const minGrowth = 250
	c.sweepAt = len(c.entries) + max(minGrowth, len(c.entries)/16)
}

func (c *verifiedCache) deleteFunc(del func(verifiedEntry) bool) {
	for hash, entry := range c.entries {
		if !del(entry) {
			continue
		}
		delete(c.entries, hash)
		if entry.parsed != nil {
			c.claimsBytes -= entry.parsed.size
		}
	}
}
