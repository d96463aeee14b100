package signertest

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"sync"

	"signet/signer"
)

// mldsaGenerators is empty unless mldsa.go is part of the build.
var mldsaGenerators = map[signer.Algorithm]func() crypto.Signer{}

// GenerateMLDSA returns a new private key for an ML-DSA algorithm. It panics unless the
// algorithm is one of [signer.Algorithms].
func GenerateMLDSA(a signer.Algorithm) crypto.Signer {
	generate := mldsaGenerators[a]
	if generate == nil {
		panic(fmt.Sprintf("signertest: this build cannot generate %s keys", a))
	}
	return generate()
}

// rsaKeys shares RSA keys between fakes, because generating them would take most of a
// test's time.
var rsaKeys = struct {
	sync.Mutex
	byVersion map[string]*rsa.PrivateKey
}{byVersion: map[string]*rsa.PrivateKey{}}

// rsaKey returns the RSA key for a version of a ring.
func rsaKey(ring string, version int) *rsa.PrivateKey {
	rsaKeys.Lock()
	defer rsaKeys.Unlock()
	id := fmt.Sprintf("%s:%d", ring, version)
	if rsaKeys.byVersion[id] == nil {
		rsaKeys.byVersion[id] = must(rsa.GenerateKey(rand.Reader, 2048))
	}
	return rsaKeys.byVersion[id]
}
