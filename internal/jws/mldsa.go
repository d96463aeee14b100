//go:build go1.27

package jws

import (
	"crypto"
	"crypto/mldsa"
	"fmt"
	"slices"
	"sync"
)

// init completes the ML-DSA rows of schemes. This is the only file of the service that uses
// crypto/mldsa, which Go 1.26 lacks.
func init() {
	for _, params := range []mldsa.Parameters{mldsa.MLDSA44(), mldsa.MLDSA65(), mldsa.MLDSA87()} {
		s := &schemes[slices.IndexFunc(schemes, func(s scheme) bool { return s.name == params.String() })]
		s.parseKey = func(raw []byte) (crypto.PublicKey, error) { return mldsa.NewPublicKey(params, raw) }
		s.suits = func(public crypto.PublicKey) bool {
			key, _ := public.(*mldsa.PublicKey)
			return key != nil && *key != (mldsa.PublicKey{}) && key.Parameters() == params
		}

		// RFC 9964 requires pure ML-DSA with an empty context, which nil options select.
		s.verify = func(public crypto.PublicKey, input, signature []byte) bool {
			key, _ := public.(*mldsa.PublicKey)
			return mldsa.Verify(key, input, signature, nil) == nil
		}

		// Any bytes of the right length are a valid public key, so parsing fails only if
		// the binary was built with a FIPS 140-3 module that predates ML-DSA.
		s.unavailable = sync.OnceValue(func() error {
			if _, err := mldsa.NewPublicKey(params, make([]byte, params.PublicKeySize())); err != nil {
				return fmt.Errorf("this binary was built with a FIPS 140-3 module (GOFIPS140) that lacks ML-DSA: %w", err)
			}
			return nil
		})
	}
}
