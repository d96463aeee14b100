// Package keywrap prepares private keys for import into Vault's transit engine. It is separate
// from the harness, so that the emulated Vault CLI does not have to link the harness.
package keywrap

import (
	"crypto/aes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"time"
)

// RSATimeout is the limit for a request that makes Vault generate an RSA key, such as the first
// read of transit/wrapping_key. The search for primes takes a random time, which on a busy machine
// can be minutes.
const RSATimeout = 10 * time.Minute

// Wrap uses the transit engine's PEM-encoded wrapping key to wrap a private key, given
// as PKCS #8 DER. It returns the ciphertext in base64.
func Wrap(wrappingKey string, privateDER []byte) (ciphertext string, err error) {
	block, _ := pem.Decode([]byte(wrappingKey))
	if block == nil {
		return "", fmt.Errorf("wrapping key is not PEM: %q", wrappingKey)
	}
	publicKey, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return "", err
	}
	// The wrapping key encrypts an ephemeral AES key, which encrypts the private key.
	aesKey := make([]byte, 32)
	if _, err := rand.Read(aesKey); err != nil {
		return "", err
	}
	wrappedAESKey, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, publicKey.(*rsa.PublicKey), aesKey, nil) //nolint:forcetypeassert // the wrapping key is always RSA
	if err != nil {
		return "", err
	}
	wrappedPrivateKey := aesKeyWrap(aesKey, privateDER)
	return base64.StdEncoding.EncodeToString(append(wrappedAESKey, wrappedPrivateKey...)), nil
}

// aesKeyWrap implements AES key wrap with padding (RFC 5649 section 4.1). The loop follows the
// index-based algorithm in RFC 3394 section 2.2.1 and uses its variable names. The output
// buffer holds the register A followed by the blocks R[1] to R[n], which are 8 bytes each.
func aesKeyWrap(key, plaintext []byte) []byte {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err) // the key is always 32 bytes
	}
	// Register A starts as the RFC's "alternative initial value", which is a constant
	// followed by the plaintext length. The plaintext is zero-padded to a multiple of 8
	// bytes.
	out := binary.BigEndian.AppendUint32([]byte{0xa6, 0x59, 0x59, 0xa6}, uint32(len(plaintext)))
	out = append(out, plaintext...)
	out = append(out, make([]byte, (8-len(plaintext)%8)%8)...)
	a := out[:8]
	n := len(out)/8 - 1
	b := make([]byte, 16)
	for step := range 6 * n {
		i := step%n + 1
		r := out[8*i : 8*(i+1)]
		copy(b, a)
		copy(b[8:], r)
		block.Encrypt(b, b)
		binary.BigEndian.PutUint64(a, binary.BigEndian.Uint64(b)^uint64(step+1))
		copy(r, b[8:])
	}
	return out
}
