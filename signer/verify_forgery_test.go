package signer_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"signet/signer"
	"signet/signer/signertest"
)

// relatedAlgorithms returns the other algorithms that use the same type of key as the given
// algorithm.
func relatedAlgorithms(a signer.Algorithm) []signer.Algorithm {
	for _, family := range [][]signer.Algorithm{
		{signer.ES256, signer.ES384, signer.ES512},
		{signer.RS256, signer.RS384, signer.RS512, signer.PS256, signer.PS384, signer.PS512},
	} {
		if i := slices.Index(family, a); i >= 0 {
			return slices.Delete(family, i, i+1)
		}
	}
	return nil
}

// algMismatches returns tokens whose alg header differs from the key's algorithm. Some are
// signed with the key's algorithm, and others with the algorithm in the header.
func algMismatches(f *forger) map[string]string {
	tokens := make(map[string]string)
	for _, a := range signer.Algorithms() {
		ring := string(a)
		for _, other := range signer.Algorithms() {
			if a != other {
				header := f.headerWithAlg(ring, string(other))
				tokens[fmt.Sprintf("%s key and signature, %s header", a, other)] = f.backend.Compact(ring, 1, header, f.payload())
			}
		}
		for _, other := range relatedAlgorithms(a) {
			header := f.headerWithAlg(ring, string(other))
			tokens[fmt.Sprintf("%s key, %s header and signature", a, other)] = f.signedAs(other, ring, header)
		}
	}
	return tokens
}

// wrongPrimitives returns tokens that have a valid header but were signed with the wrong
// hash, padding scheme or signature encoding.
func wrongPrimitives(f *forger) map[string]string {
	tokens := make(map[string]string)
	for _, a := range signer.Algorithms() {
		for _, other := range relatedAlgorithms(a) {
			tokens[fmt.Sprintf("%s key, %s signature", a, other)] = f.signedAs(other, string(a), f.header(string(a)))
		}
	}
	for _, ring := range []string{"ES256", "ES384", "ES512"} {
		tokens[ring+" DER"] = f.withSignature(ring, func(signature []byte) []byte { return derSignature(f.t, signature) })
	}
	input := encode(f.header("EdDSA")) + "." + encode(f.payload())
	digest := sha512.Sum512([]byte(input))

	for name, variant := range map[string]struct {
		message []byte
		options ed25519.Options
	}{
		"Ed25519ph":           {message: digest[:], options: ed25519.Options{Hash: crypto.SHA512}},
		"Ed25519ctx":          {message: []byte(input), options: ed25519.Options{Context: "jws"}},
		"Ed25519 of a digest": {message: digest[:]},
	} {
		tokens[name] = f.withSignature("EdDSA", func([]byte) []byte {
			signature, err := f.backend.Private("EdDSA", 1).Sign(rand.Reader, variant.message, &variant.options)
			if err != nil {
				f.t.Fatal(err)
			}
			return signature
		})
	}

	hash := sha256.Sum256([]byte(signingInputOf(f.validToken("HS256"))))
	tokens["HS256 hash without a secret"] = f.withSignature("HS256", func([]byte) []byte { return hash[:] })
	return tokens
}

// derSignature converts a JWS ECDSA signature to ASN.1 DER.
func derSignature(t *testing.T, signature []byte) []byte {
	t.Helper()
	half := len(signature) / 2
	r := new(big.Int).SetBytes(signature[:half])
	s := new(big.Int).SetBytes(signature[half:])
	der, err := asn1.Marshal(struct{ R, S *big.Int }{r, s})
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// wrongSaltLengths returns PSS tokens whose salt length differs from the hash size, which
// violates RFC 7518 section 3.5.
func wrongSaltLengths(f *forger) map[string]string {
	const keySize = 256 // RSA-2048, in bytes
	tokens := make(map[string]string)
	for _, a := range []signer.Algorithm{signer.PS256, signer.PS384, signer.PS512} {
		hashSize := a.Hash().Size()
		maxSaltLength := keySize - hashSize - 2 // RFC 8017 section 9.1.1
		// The default salt length for PSS is 20 (RFC 8017 appendix A.2.3).
		for _, length := range []int{0, 20, hashSize - 1, hashSize + 1, maxSaltLength} {
			tokens[fmt.Sprintf("%s %d", a, length)] = f.withSalt(a, length)
		}
	}
	return tokens
}

// wrongPaddings returns RSA tokens with the correct digest and invalid padding.
func wrongPaddings(f *forger) map[string]string {
	tokens := make(map[string]string)
	for _, a := range []signer.Algorithm{signer.RS256, signer.RS384, signer.RS512} {
		for name, change := range pkcs1Corruptions(f.t, a) {
			tokens[string(a)+" "+name] = f.withPadding(string(a), change)
		}
	}
	for _, ring := range []string{"PS256", "PS384", "PS512"} {
		tokens[ring+" trailer"] = f.withPadding(ring, setByte(255, 0xcc)) // the valid trailer is 0xbc; 0xcc is from ISO 9796-2
		tokens[ring+" padding"] = f.withPadding(ring, func(block []byte) []byte { block[1] ^= 1; return block })
	}
	return tokens
}

// pkcs1Corruptions returns functions that corrupt a PKCS #1 v1.5 block:
//
//	00 01 FF ... FF 00 DigestInfo
//
// DigestInfo is the ASN.1 encoding of the hash algorithm and digest. With a 2048-bit key,
// byte 100 is always padding.
func pkcs1Corruptions(t *testing.T, a signer.Algorithm) map[string]func(block []byte) []byte {
	t.Helper()
	endOfPadding := func(block []byte) int { return 1 + bytes.IndexByte(block[1:], 0) }
	digestInfo := func(block []byte) []byte { return bytes.Clone(block[endOfPadding(block)+1:]) }

	// changeInfo modifies the DigestInfo and adjusts the padding to preserve the length.
	changeInfo := func(change func(info []byte) []byte) func([]byte) []byte {
		return func(block []byte) []byte {
			info := change(digestInfo(block))
			padding := bytes.Repeat([]byte{0xff}, len(block)-len(info)-3)
			return slices.Concat([]byte{0, 1}, padding, []byte{0}, info)
		}
	}

	return map[string]func([]byte) []byte{
		"nonzero first byte":   setByte(0, 1),
		"block type 0":         setByte(1, 0),
		"block type 2":         setByte(1, 2),
		"wrong padding byte":   setByte(100, 0xfe),
		"zero byte in padding": setByte(100, 0),
		"short padding with trailing garbage": func(block []byte) []byte {
			short := slices.Concat([]byte{0, 1}, bytes.Repeat([]byte{0xff}, 8), []byte{0}, digestInfo(block))
			return append(short, bytes.Repeat([]byte{0x55}, len(block)-len(short))...)
		},
		"unterminated padding": func(block []byte) []byte {
			block[endOfPadding(block)] = 0xff
			return block
		},
		"digest without DigestInfo": changeInfo(func(info []byte) []byte { return info[len(info)-a.Hash().Size():] }),
		"DigestInfo without NULL":   changeInfo(func(info []byte) []byte { return withoutParameters(t, info) }),
		"trailing byte":             changeInfo(func(info []byte) []byte { return append(info, 0) }),
	}
}

// setByte returns a function that changes one byte of a block.
func setByte(index int, value byte) func([]byte) []byte {
	return func(block []byte) []byte {
		block[index] = value
		return block
	}
}

// withoutParameters removes the hash algorithm's NULL parameters from a DigestInfo.
func withoutParameters(t *testing.T, info []byte) []byte {
	t.Helper()
	var parsed struct {
		Algorithm pkix.AlgorithmIdentifier
		Digest    []byte
	}
	rest, err := asn1.Unmarshal(info, &parsed)
	if err != nil || len(rest) > 0 {
		t.Fatalf("%x is not a DigestInfo: %v", info, err)
	}
	parsed.Algorithm.Parameters = asn1.RawValue{}
	info, err = asn1.Marshal(parsed)
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// nonCanonicalEncodings returns tokens whose parts decode to the right bytes but violate
// RFC 7515 section 2, for example with = padding or a full-width Unicode character.
func nonCanonicalEncodings(f *forger) map[string]string {
	insert := func(text string) func(string) string {
		return func(part string) string { return part[:8] + text + part[8:] }
	}
	appendText := func(text string) func(string) string {
		return func(part string) string { return part + text }
	}

	tokens := make(map[string]string)
	for name, reencode := range map[string]func(string) string{
		"leading space":        func(part string) string { return " " + part },
		"space inside":         insert(" "),
		"trailing space":       appendText(" "),
		"LF inside":            insert("\n"),
		"CR inside":            insert("\r"),
		"trailing CRLF":        appendText("\r\n"),
		"NUL inside":           insert("\x00"),
		"padding":              func(part string) string { return part + strings.Repeat("=", -len(part)&3) },
		"too much padding":     appendText("===="),
		"unused bit set":       withUnusedBit,
		"standard alphabet":    strings.NewReplacer("-", "+", "_", "/").Replace,
		"percent-encoded":      func(part string) string { return fmt.Sprintf("%s%%%02X%s", part[:8], part[8], part[9:]) },
		"full-width character": func(part string) string { return part[:8] + string(rune(part[8])+0xfee0) + part[9:] },
	} {
		for _, a := range signer.Algorithms() {
			for part, partName := range []string{"header", "payload", "signature"} {
				changed := false
				token := f.withEncoding(string(a), part, func(text string) string {
					reencoded := reencode(text)
					changed = reencoded != text
					return reencoded
				})
				if changed {
					tokens[fmt.Sprintf("%s %s: %s", a, partName, name)] = token
				} else if part != signaturePart { // some signatures have no underscore or unused bit to change
					f.t.Errorf("case %s left the %s unchanged", name, partName)
				}
			}
		}
	}

	return tokens
}

// withUnusedBit sets an unused trailing bit in base64url text, if there is one.
func withUnusedBit(text string) string {
	if len(text)%4 == 0 {
		return text
	}
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	last := len(text) - 1
	return text[:last] + string(alphabet[strings.IndexByte(alphabet, text[last])|1])
}

// singleKeyStore implements signer.Keys. It returns the same key for every kid.
type singleKeyStore struct {
	*signertest.Fake

	key signer.Key
}

func (k singleKeyStore) VerificationKey(string) (signer.Key, bool) { return k.key, true }

type signFunc func(input []byte) ([]byte, error)

// verifyWithKey signs a token using the sign function, verifies it against key, and returns
// the error from Verify.
func (f *forger) verifyWithKey(key signer.Key, sign signFunc) error {
	f.t.Helper()
	input := encode(fmt.Sprintf(`{"alg":%q,"kid":"k","typ":"at+jwt"}`, key.Algorithm)) + "." + encode(f.payload())
	signature, err := sign([]byte(input))
	if err != nil {
		f.t.Fatal(err)
	}
	s := signer.New(signer.Config{Keys: singleKeyStore{f.backend, key}, Backend: f.backend, Issuer: testIssuer, Now: testNow})
	_, err = s.Verify(f.t.Context(), input+"."+base64.RawURLEncoding.EncodeToString(signature), signer.VerifyOptions{})
	return err
}

// Even a correctly signed token is rejected if its key is weak, does not match the
// algorithm or is not a signature key.
func TestVerifyRejectsInvalidKeys(t *testing.T) {
	f := newForger(t)
	wantRejected := func(name string, key signer.Key, sign signFunc) {
		t.Helper()
		if err := f.verifyWithKey(key, sign); !errors.Is(err, signer.ErrInvalidToken) {
			t.Errorf("%s, %s: got %v, want ErrInvalidToken", key.Algorithm, name, err)
		}
	}

	var weakKeys []*rsa.PrivateKey
	for _, bits := range []int{1536, 2047} { // 2048 is the minimum
		private, err := rsa.GenerateKey(rand.Reader, bits)
		if err != nil {
			t.Fatal(err)
		}
		weakKeys = append(weakKeys, private)
	}

	for _, a := range signer.Algorithms() {
		validKey := f.backend.Key(string(a), 1)
		sign := func(input []byte) ([]byte, error) {
			return f.backend.Sign(t.Context(), &signer.Request{Key: validKey, Input: input})
		}
		if err := f.verifyWithKey(validKey, sign); err != nil {
			t.Fatalf("%s with its own key: %v", a, err)
		}
		for _, badAlgorithm := range []signer.Algorithm{"RSA-OAEP-256", "ECDH-ES", "A256KW", "dir", "none", ""} {
			key := validKey
			key.Algorithm = badAlgorithm
			wantRejected("key intended for "+string(a), key, sign)
		}

		switch public := validKey.Public.(type) {
		case *rsa.PublicKey:
			for _, private := range weakKeys {
				key := signer.Key{Algorithm: a, Public: private.Public()}
				wantRejected(fmt.Sprint(private.N.BitLen(), " bits"), key, func(input []byte) ([]byte, error) {
					return signertest.SignAs(a, private, input)
				})
			}
			// With e = 1, the signature is just the padded block, so anyone can forge it.
			// rawRSA recovers the block from a valid signature.
			key := signer.Key{Algorithm: a, Public: &rsa.PublicKey{N: public.N, E: 1}}
			wantRejected("e = 1", key, func(input []byte) ([]byte, error) {
				signature, err := sign(input)
				return rawRSA(signature, big.NewInt(int64(public.E)), public.N), err
			})
		case *ecdsa.PublicKey:
			for _, other := range relatedAlgorithms(a) {
				key := signer.Key{Algorithm: a, Public: f.backend.Key(string(other), 1).Public}
				signOnOtherCurve := func(input []byte) ([]byte, error) {
					return signertest.SignAs(a, f.backend.Private(string(other), 1), input)
				}
				wantRejected("key on the curve of "+string(other), key, signOnOtherCurve)

				if other < a { // the other curve is smaller, so r and s can be zero-padded
					length := (public.Params().BitSize + 7) / 8 // required length of r and s
					wantRejected("key on the curve of "+string(other)+", r and s with leading zeros", key, func(input []byte) ([]byte, error) {
						signature, err := signOnOtherCurve(input)
						half := len(signature) / 2
						zeros := make([]byte, length-half)
						return slices.Concat(zeros, signature[:half], zeros, signature[half:]), err
					})
				}
			}
		}
	}
}
