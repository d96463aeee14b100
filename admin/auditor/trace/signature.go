package trace

import (
	"context"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
	"signet/vaultkeys"
)

// KeySource returns the public keys that tokens may be signed with, and where they are from.
type KeySource func(ctx context.Context) (keys []jose.JSONWebKey, from string, err error)

// Check says whether the signature of a token is valid.
type Check struct {
	Result CheckResult `json:"result"`
	Detail string      `json:"detail"` // the key that was used, or why there was no check
}

// CheckResult is the result of a [Check].
type CheckResult string

// The results of a check.
const (
	SignatureValid      CheckResult = "valid"
	SignatureInvalid    CheckResult = "invalid"
	SignatureNotChecked CheckResult = "not_checked"
)

// check verifies the token's signature with the key that source returns for it.
func (s *Subject) check(ctx context.Context, source KeySource) *Check {
	notChecked := func(format string, args ...any) *Check {
		return &Check{Result: SignatureNotChecked, Detail: fmt.Sprintf(format, args...)}
	}
	if signature := s.compact[strings.LastIndexByte(s.compact, '.')+1:]; !jws.ValidSignatureLength(signature, s.Alg) {
		return notChecked("its signature has not the length of %s: copy the whole token, and nothing more", s.Alg)
	}
	token, err := jws.Parse(s.compact)
	if err != nil {
		return &Check{Result: SignatureInvalid, Detail: "it is no well-formed JWT: " + err.Error()}
	}
	if source == nil {
		return notChecked("its key is not known: give --jwks FILE, or a configuration and a Vault token")
	}
	keys, from, err := source(ctx)
	if err != nil {
		return notChecked("%v: give --jwks FILE", err)
	}
	for i := range keys {
		// Keys from PEM have no kid. The kid in a token of Signet is the thumbprint of its key.
		thumbprint, err := vaultkeys.Thumbprint(keys[i].Key)
		if keys[i].KeyID == "" && err == nil && thumbprint == token.KeyID {
			keys[i].KeyID = thumbprint
		}
	}
	candidates, isNamed := token.CandidateKeys(keys)
	if len(candidates) == 0 {
		return notChecked("%s has no key %q for %s: give a JWK set that has it by --jwks FILE", from, token.KeyID, token.Algorithm)
	}
	for _, key := range candidates {
		if err = token.Verify(key); err == nil {
			return &Check{Result: SignatureValid, Detail: fmt.Sprintf("by the key %s of %s", key.KeyID, from)}
		}
	}
	if !isNamed { // a JWT for another server may have no kid, and a key that is not among these
		return notChecked("no key of %s fits it, and no kid says which key is its own", from)
	}
	return &Check{Result: SignatureInvalid, Detail: fmt.Sprintf("by the key %q of %s: %v", token.KeyID, from, err)}
}
