package trace

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"signet/internal/jws"
	"signet/signer"
	"signet/vaultkeys"
)

// A KeySource returns the public keys that may verify a token, along with a description of
// where they came from. Its error is shown to the user as is, so it should include any
// advice.
type KeySource func(ctx context.Context) (keys []jose.JSONWebKey, origin string, err error)

// A Check is the result of verifying a token's signature.
type Check struct {
	Result CheckResult `json:"result"`
	Detail string      `json:"detail"` // the key used, or why verification was skipped

	secretKey bool // the token is well-formed, but only Vault has the key that verifies it
}

// CheckResult is the outcome of a [Check].
type CheckResult string

// Verification outcomes.
const (
	SignatureValid      CheckResult = "valid"
	SignatureInvalid    CheckResult = "invalid"
	SignatureNotChecked CheckResult = "not_checked"
)

// checkSignature verifies the token's signature with the keys that source provides or, failing
// that, with the key in the records.
//
// The recorded key counts only for a token that Vault was asked to sign. Otherwise, anyone who
// can edit the records could add a key of their own, and make it seem that Signet's key has leaked.
func (r *Report) checkSignature(ctx context.Context, source KeySource) *Check {
	check := r.Subject.verifySignature(ctx, source)
	if check.Result != SignatureNotChecked || r.recordedKey == nil || !r.Found {
		return check
	}
	return r.Subject.verifySignature(ctx, func(context.Context) ([]jose.JSONWebKey, string, error) {
		return []jose.JSONWebKey{{Key: r.recordedKey, KeyID: r.Subject.KID}}, "the issuance records", nil
	})
}

// findKey looks for the subject's public key in a record of the JWKS. The token's kid is part of
// what Vault signed, so a key with that thumbprint cannot have been substituted.
func (r *Report) findKey(jwks *Record) {
	if r.recordedKey != nil || !slices.Contains(jwks.KIDs, r.Subject.KID) {
		return
	}
	for _, key := range jwks.ParsePublicKeys() {
		if thumbprint, err := vaultkeys.Thumbprint(key); err == nil && thumbprint == r.Subject.KID {
			r.recordedKey = key
		}
	}
}

// verifySignature verifies the token's signature with the keys that source provides.
func (s *Subject) verifySignature(ctx context.Context, source KeySource) *Check {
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

	if signer.Algorithm(s.Alg).Symmetric() {
		return &Check{Result: SignatureNotChecked, Detail: s.Alg + " has no public key", secretKey: true}
	}
	if source == nil {
		return notChecked("no public key is available; pass --jwks FILE, or provide a configuration file and a Vault token")
	}
	keys, origin, err := source(ctx)
	if err != nil {
		return notChecked("%v", err)
	}

	for i := range keys {
		// Keys loaded from PEM files have no kid. Signet uses a key's thumbprint as its
		// kid, so match such keys by thumbprint.
		thumbprint, err := vaultkeys.Thumbprint(keys[i].Key)
		if keys[i].KeyID == "" && err == nil && thumbprint == token.KeyID {
			keys[i].KeyID = thumbprint
		}
	}

	candidates, matchedByKID := token.CandidateKeys(keys)
	if len(candidates) == 0 {
		return notChecked("%s has no key %q for %s; use --jwks FILE to provide a JWKS that contains the key", origin, token.KeyID, token.Algorithm)
	}
	for _, key := range candidates {
		if err = token.Verify(key); err == nil {
			thumbprint, _ := vaultkeys.Thumbprint(key.Key)
			return &Check{Result: SignatureValid, Detail: fmt.Sprintf("verified with key %s from %s", cmp.Or(key.KeyID, thumbprint), origin)}
		}
	}

	// A JWT for a third-party service may have no kid, and its signing key may not be among
	// the candidates, so the result is inconclusive.
	if !matchedByKID {
		return notChecked("none of the keys from %s verifies the token, and its signing key could not be identified by kid", origin)
	}
	return &Check{Result: SignatureInvalid, Detail: fmt.Sprintf("checked with key %q from %s: %v", token.KeyID, origin, err)}
}
