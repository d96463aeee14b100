package trace

import (
	"context"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
	"signet/vaultkeys"
)

// A KeySource returns the candidate public keys and a description of their source.
type KeySource func(ctx context.Context) (keys []jose.JSONWebKey, from string, err error)

// A Check is the result of verifying a token's signature.
type Check struct {
	Result CheckResult `json:"result"`
	Detail string      `json:"detail"` // the key used, or why verification was skipped
}

// CheckResult is the outcome of a [Check].
type CheckResult string

// Verification outcomes.
const (
	SignatureValid      CheckResult = "valid"
	SignatureInvalid    CheckResult = "invalid"
	SignatureNotChecked CheckResult = "not_checked"
)

// check verifies the token's signature with the keys from source.
func (s *Subject) check(ctx context.Context, source KeySource) *Check {
	notChecked := func(format string, args ...any) *Check {
		return &Check{Result: SignatureNotChecked, Detail: fmt.Sprintf(format, args...)}
	}
	if signature := s.compact[strings.LastIndexByte(s.compact, '.')+1:]; !jws.ValidSignatureLength(signature, s.Alg) {
		return notChecked("the signature has the wrong length for %s; copy the whole token and nothing else", s.Alg)
	}
	token, err := jws.Parse(s.compact)
	if err != nil {
		return &Check{Result: SignatureInvalid, Detail: "malformed JWT: " + err.Error()}
	}
	if source == nil {
		return notChecked("no public key is available; pass --jwks FILE, or a configuration and a Vault token")
	}
	keys, from, err := source(ctx)
	if err != nil {
		return notChecked("%v; pass --jwks FILE", err)
	}
	for i := range keys {
		// Keys from PEM have no kid. Signet uses the key's thumbprint as the kid.
		thumbprint, err := vaultkeys.Thumbprint(keys[i].Key)
		if keys[i].KeyID == "" && err == nil && thumbprint == token.KeyID {
			keys[i].KeyID = thumbprint
		}
	}
	candidates, isNamed := token.CandidateKeys(keys)
	if len(candidates) == 0 {
		return notChecked("%s has no key %q for %s; pass a JWKS that contains it with --jwks FILE", from, token.KeyID, token.Algorithm)
	}
	for _, key := range candidates {
		if err = token.Verify(key); err == nil {
			return &Check{Result: SignatureValid, Detail: fmt.Sprintf("verified with key %s from %s", key.KeyID, from)}
		}
	}
	if !isNamed { // a JWT for a third-party service may lack a kid and use another key
		return notChecked("no key from %s verifies the token, and no kid identifies its key", from)
	}
	return &Check{Result: SignatureInvalid, Detail: fmt.Sprintf("checked with key %q from %s: %v", token.KeyID, from, err)}
}
