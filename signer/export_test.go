package signer

import (
	"crypto/sha256"
	"time"
)

// IsCached reports whether s remembers that the token's signature is valid.
func (s *Signer) IsCached(compact string) bool { return s.verified.has(sha256.Sum256([]byte(compact))) }

// Remember makes s take the token's signature for valid.
func (s *Signer) Remember(compact string, expiry time.Time) {
	s.verified.add(sha256.Sum256([]byte(compact)), expiry, s.cfg.Now())
}

const MaxVerified = maxVerified
