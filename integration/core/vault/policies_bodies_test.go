package vault_test

import (
	"cmp"
	"encoding/base64"
	"maps"
	"strings"

	"signet/signer"
)

// body is a JSON request body.
type body map[string]any

// with returns a copy of b with the given parameters changed. A nil value removes the
// parameter.
func (b body) with(changes body) body {
	out := maps.Clone(b)
	for name, v := range changes {
		if v == nil {
			delete(out, name)
			continue
		}
		out[name] = v
	}
	return out
}

// signBody returns a signing request for key version 1. The issuer policy must allow it.
// signBody deliberately avoids Signet's signing code, so that a change to that code cannot
// silently change what the policy allows.
func signBody(alg signer.Algorithm) body {
	digestBytes := map[signer.Algorithm]int{
		signer.ES256: 32, signer.ES384: 48, signer.ES512: 64, signer.RS256: 32, signer.RS384: 48, signer.RS512: 64,
		signer.PS256: 32, signer.PS384: 48, signer.PS512: 64,
	}
	hashes := map[int]string{32: "sha2-256", 48: "sha2-384", 64: "sha2-512"} // by digest length
	size := digestBytes[alg]                                                 // zero if the input is not prehashed
	b := body{"key_version": "1", "marshaling_algorithm": "jws", "batch_input": []any{batchItem(size)}}
	if size > 0 {
		b["hash_algorithm"] = hashes[size]
		b["prehashed"] = "true"
	}
	if strings.HasPrefix(string(alg), "RS") {
		b["signature_algorithm"] = "pkcs1v15"
	}
	if strings.HasPrefix(string(alg), "PS") {
		b["signature_algorithm"] = "pss"
		b["salt_length"] = "hash"
	}
	return b
}

// hmacBody returns an HS256 signing request that the issuer policy must allow.
func hmacBody() body {
	return body{"key_version": "1", "algorithm": "sha2-256", "batch_input": []any{batchItem(0)}}
}

// batchItem returns a batch item whose input is digestBytes bytes long. If digestBytes is
// zero, the input is not prehashed and has an arbitrary length.
func batchItem(digestBytes int) map[string]string {
	const anyLength = 16
	input := make([]byte, cmp.Or(digestBytes, anyLength))
	return map[string]string{"input": base64.StdEncoding.EncodeToString(input), "reference": "jti"}
}

// labelBody returns the HMAC request that derives the refresh token secret from the MAC key
// and a fixed label. The issuer policy must allow this request.
func labelBody() body {
	return body{"key_version": "1", "input": b64("signet refresh v1")}
}

// b64 base64-encodes a transit input.
func b64(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
