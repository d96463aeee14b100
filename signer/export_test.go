package signer

import (
	"crypto/sha256"
	"time"
)

// IsCached reports whether s remembers that the token's signature is valid.
func (s *Signer) IsCached(compact string) bool {
	_, ok := s.verified.get(sha256.Sum256([]byte(compact)))
	return ok
}

// Remember makes s take the signature of any text for valid. It keeps the claims of a token if they fit.
func (s *Signer) Remember(compact string, expiry time.Time) {
	_, parsed, err := parseToken(compact)
	if err != nil {
		parsed = &parsedToken{size: maxClaimsBytes + 1}
	}
	s.verified.add(sha256.Sum256([]byte(compact)), parsed, expiry, s.cfg.Now())
}

// ForgetClaims makes s keep no claims of the tokens that it verifies from now on.
func (s *Signer) ForgetClaims() { s.verified.claimsBytes = maxClaimsBytes }

const MaxVerified = maxVerified
