package signertest

import (
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"sync"
)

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
