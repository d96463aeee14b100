//go:build go1.27

package signertest

import (
	"crypto"
	"crypto/mldsa"

	"signet/signer"
)

func init() {
	for _, params := range []mldsa.Parameters{mldsa.MLDSA44(), mldsa.MLDSA65(), mldsa.MLDSA87()} {
		mldsaGenerators[signer.Algorithm(params.String())] = func() crypto.Signer { return must(mldsa.GenerateKey(params)) }
	}
}
