package vaulttest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/asn1"
	"encoding/base64"
	"fmt"
	"hash"
	"math/big"
	"strconv"
	"strings"

	"signet/signer"
	"signet/signer/signertest"
	"signet/vaultkeys/vaultapi"
)

// signParams holds the parameters of transit/sign and transit/verify that apply to a whole
// batch. Vault ignores them if they are set on individual items.
type signParams struct {
	version   int // zero means the latest
	hash      crypto.Hash
	jws       bool   // marshaling_algorithm is jws rather than asn1
	prehashed bool   // the input is a digest
	padding   string // RSA only: pss or pkcs1v15
	salt      int    // as in rsa.PSSOptions.SaltLength
}

// parseSignParams parses a request's parameters, applying Vault's defaults.
func parseSignParams(params map[string]any) (signParams, *rejection) {
	p := signParams{
		version:   intParam(params, "key_version", 0),
		hash:      crypto.SHA256,
		prehashed: fmt.Sprint(params["prehashed"]) == "true",
		padding:   stringParam(params, "signature_algorithm", "pss"),
		salt:      rsa.PSSSaltLengthAuto,
	}
	switch name := stringParam(params, "hash_algorithm", stringParam(params, "algorithm", "sha2-256")); name {
	case "sha2-256":
	case "sha2-384":
		p.hash = crypto.SHA384
	case "sha2-512":
		p.hash = crypto.SHA512
	default:
		return p, badRequest("invalid hash algorithm %q", name)
	}
	switch name := stringParam(params, "marshaling_algorithm", "asn1"); name {
	case "asn1":
	case "jws":
		p.jws = true
	default:
		return p, badRequest("invalid marshaling type %q", name)
	}
	switch name := strings.ToLower(stringParam(params, "salt_length", "auto")); name {
	case "auto":
	case "hash":
		p.salt = rsa.PSSSaltLengthEqualsHash
	default:
		n, err := strconv.Atoi(name)
		if err != nil {
			return p, badRequest("salt length neither 'auto', 'hash', nor an int: %s", name)
		}
		p.salt = n
	}
	return p, nil
}

// sign handles transit/sign.
func (f *Fake) sign(name string, params map[string]any) (any, *rejection) {
	k := f.keys[name]
	if k == nil {
		return nil, notFound("signing key")
	}
	if k.typ == "hmac" {
		return nil, badRequest("key type %s does not support signing", k.typ)
	}
	p, rej := parseSignParams(params)
	if rej != nil {
		return nil, rej
	}
	return handleItems(params, []string{"input"}, func(item, result map[string]any) *rejection {
		signature, number, rej := k.sign(p, item)
		result["key_version"] = number
		if rej == nil {
			result["signature"] = signature
		}
		return rej
	})
}

// sign signs one item. It returns the signature in Vault's format and the version used.
func (k *key) sign(p signParams, item map[string]any) (signature string, version int, rej *rejection) {
	input, rej := decodeInput(item, "unable to decode input: ")
	if rej != nil {
		return "", 0, rej
	}
	number := p.version
	versionError := func(message string) *rejection { return &rejection{vaultapi.ErrVersionRejected, 500, message} }
	switch {
	case number == 0:
		number = k.latest
	case number < 0:
		return "", 0, versionError("requested version for signing is negative")
	case number > k.latest:
		return "", 0, versionError("requested version for signing is higher than the latest key version")
	case k.minEnc > 0 && number < k.minEnc:
		return "", 0, versionError("requested version for signing is less than the minimum encryption key version")
	}
	v := k.versions[number]
	if v == nil || number < k.minDec {
		return "", 0, versionError("no such key version")
	}
	raw, err := v.sign(p, input)
	if err != nil {
		return "", 0, &rejection{vaultapi.ErrBadRequest, 500, err.Error()}
	}
	encoding := base64.StdEncoding
	if p.jws {
		encoding = base64.RawURLEncoding
	}
	return "vault:v" + strconv.Itoa(number) + ":" + encoding.EncodeToString(raw), number, nil
}

func (v *version) sign(p signParams, input []byte) ([]byte, error) {
	if private, ok := v.private.(ed25519.PrivateKey); ok {
		return ed25519.Sign(private, input), nil // Ed25519 hashes the input itself
	}
	if v.mldsa != "" {
		return signertest.SignAs(v.mldsa, v.private, input)
	}
	digest := p.digest(input)
	switch private := v.private.(type) {
	case *ecdsa.PrivateKey:
		if !p.jws {
			return ecdsa.SignASN1(rand.Reader, private, digest)
		}
		r, s, err := ecdsa.Sign(rand.Reader, private, digest)
		if err != nil {
			return nil, err
		}
		size := (private.Curve.Params().BitSize + 7) / 8
		raw := make([]byte, 2*size)
		r.FillBytes(raw[:size])
		s.FillBytes(raw[size:])
		return raw, nil
	case *rsa.PrivateKey:
		if p.padding == "pkcs1v15" {
			return rsa.SignPKCS1v15(rand.Reader, private, p.hash, digest)
		}
		return rsa.SignPSS(rand.Reader, private, p.hash, digest, &rsa.PSSOptions{SaltLength: p.salt})
	default:
		return nil, fmt.Errorf("key type %T does not support signing", v.private)
	}
}

func (p signParams) digest(input []byte) []byte {
	if p.prehashed {
		return input
	}
	h := p.hash.New()
	h.Write(input)
	return h.Sum(nil)
}

// hmac handles transit/hmac. The response has no key_version field, so the version appears
// only in the HMAC's prefix.
func (f *Fake) hmac(name string, params map[string]any) (any, *rejection) {
	k := f.keys[name]
	if k == nil {
		return nil, notFound("encryption key")
	}
	number := intParam(params, "key_version", 0)
	switch {
	case number == 0:
		number = k.latest
	case number == k.latest: // the latest version is always allowed
	case k.minEnc > 0 && number < k.minEnc:
		return nil, &rejection{vaultapi.ErrVersionRejected, 400, "cannot generate HMAC: version is too old (disallowed by policy)"}
	case number > k.latest:
		return nil, &rejection{vaultapi.ErrVersionRejected, 400, fmt.Sprintf("key version does not exist; latest key version is %d", k.latest)}
	}
	v := k.versions[number]
	if v == nil || number < k.minDec {
		return nil, &rejection{vaultapi.ErrVersionRejected, 400, "no such key version"}
	}
	if params["batch_input"] == nil && params["input"] == nil {
		return nil, badRequest("missing input for HMAC")
	}
	return handleItems(params, []string{"input"}, func(item, result map[string]any) *rejection {
		input, rej := decodeInput(item, "unable to decode input as base64: ")
		if rej != nil {
			return rej
		}
		mac := v.mac(newHash(params), input)
		result["hmac"] = "vault:v" + strconv.Itoa(number) + ":" + base64.StdEncoding.EncodeToString(mac)
		return nil
	})
}

func (v *version) mac(newHash func() hash.Hash, input []byte) []byte {
	h := hmac.New(newHash, v.secret)
	h.Write(input)
	return h.Sum(nil)
}

func newHash(params map[string]any) func() hash.Hash {
	switch stringParam(params, "hash_algorithm", stringParam(params, "algorithm", "sha2-256")) {
	case "sha2-384":
		return sha512.New384
	case "sha2-512":
		return sha512.New
	default:
		return sha256.New
	}
}

// verify handles transit/verify for both signatures and HMACs.
func (f *Fake) verify(name string, params map[string]any) (any, *rejection) {
	k := f.keys[name]
	if k == nil {
		return nil, notFound("signature verification key")
	}
	p, rej := parseSignParams(params)
	if rej != nil {
		return nil, rej
	}
	return handleItems(params, []string{"input", "hmac", "signature"}, func(item, result map[string]any) *rejection {
		valid, rej := k.verify(p, newHash(params), item)
		result["valid"] = valid
		return rej
	})
}

// verify checks the signature or HMAC of one item.
func (k *key) verify(p signParams, newHash func() hash.Hash, item map[string]any) (valid bool, rej *rejection) {
	input, rej := decodeInput(item, "unable to decode input as base64: ")
	if rej != nil {
		return false, rej
	}
	text, isMAC := item["hmac"].(string)
	if !isMAC {
		text, _ = item["signature"].(string)
	}
	rest, ok := strings.CutPrefix(text, "vault:v")
	if !ok {
		return false, badRequest("invalid HMAC or signature to verify: no prefix")
	}
	digits, encoded, ok := strings.Cut(rest, ":")
	number, err := strconv.Atoi(digits)
	if err != nil || !ok {
		return false, badRequest("invalid HMAC or signature: version number could not be decoded")
	}
	encoding := base64.StdEncoding
	if !isMAC && p.jws {
		encoding = base64.RawURLEncoding
	}
	raw, err := encoding.DecodeString(encoded)
	if err != nil {
		return false, badRequest("unable to decode verification string as base64: %s", err)
	}
	if rej := k.checkVerifyVersion(number, isMAC); rej != nil {
		return false, rej
	}
	v := k.versions[number]
	if isMAC {
		return hmac.Equal(v.mac(newHash, input), raw), nil
	}
	return v.verify(p, input, raw), nil
}

// checkVerifyVersion rejects versions that do not exist or are below min_decryption_version.
func (k *key) checkVerifyVersion(number int, isMAC bool) *rejection {
	switch {
	case number > k.latest && isMAC:
		return &rejection{vaultapi.ErrVersionRejected, 400, "invalid HMAC: version is too new"}
	case number > k.latest:
		return &rejection{vaultapi.ErrVersionRejected, 400, "invalid signature: version is too new"}
	case number < k.minDec && isMAC:
		return &rejection{vaultapi.ErrVersionRejected, 400, "cannot verify HMAC: version is too old (disallowed by policy)"}
	case number < k.minDec:
		return &rejection{vaultapi.ErrVersionRejected, 400, "ciphertext or signature version is disallowed by policy (too old)"}
	case k.versions[number] == nil:
		return &rejection{vaultapi.ErrVersionRejected, 400, "no such key version"}
	default:
		return nil
	}
}

func (v *version) verify(p signParams, input, raw []byte) bool {
	if private, ok := v.private.(ed25519.PrivateKey); ok {
		pub, ok := private.Public().(ed25519.PublicKey)
		return ok && ed25519.Verify(pub, input, raw)
	}
	if v.mldsa != "" {
		return signer.CheckSignature(signer.Key{Algorithm: v.mldsa, Public: v.private.Public()}, input, raw) == nil
	}
	digest := p.digest(input)
	switch private := v.private.(type) {
	case *ecdsa.PrivateKey:
		if !p.jws {
			var rs struct{ R, S *big.Int }
			rest, err := asn1.Unmarshal(raw, &rs)
			return err == nil && len(rest) == 0 && ecdsa.Verify(&private.PublicKey, digest, rs.R, rs.S)
		}
		half := len(raw) / 2
		return ecdsa.Verify(&private.PublicKey, digest, new(big.Int).SetBytes(raw[:half]), new(big.Int).SetBytes(raw[half:]))
	case *rsa.PrivateKey:
		if p.padding == "pkcs1v15" {
			return rsa.VerifyPKCS1v15(&private.PublicKey, p.hash, digest, raw) == nil
		}
		return rsa.VerifyPSS(&private.PublicKey, p.hash, digest, raw, &rsa.PSSOptions{SaltLength: p.salt}) == nil
	default:
		return false
	}
}

// handleItems calls handle for each item of a sign, hmac or verify request and builds the
// response. In a batch request, an item's error is reported in that item's result, and the
// status is still 200. In a non-batch request, an error fails the whole request. The names
// argument lists the per-item parameters.
func handleItems(params map[string]any, names []string, handle func(item, result map[string]any) *rejection) (any, *rejection) {
	items, isBatch, rej := batchItems(params, names)
	if rej != nil {
		return nil, rej
	}
	results := make([]map[string]any, len(items))
	for i, item := range items {
		results[i] = map[string]any{}
		rej := handle(item, results[i])
		if rej != nil && !isBatch {
			return nil, rej
		}
		if rej != nil {
			results[i]["error"] = rej.message
		}
		if reference, ok := item["reference"].(string); ok && reference != "" {
			results[i]["reference"] = reference
		}
	}
	if isBatch {
		return map[string]any{"batch_results": results}, nil
	}
	return results[0], nil
}

// batchItems returns the items in batch_input or, for a non-batch request, a single item
// built from the named parameters.
func batchItems(params map[string]any, names []string) (items []map[string]any, isBatch bool, rej *rejection) {
	raw := params["batch_input"]
	if raw == nil {
		item := map[string]any{"input": ""} // Vault treats missing input as empty
		for _, name := range names {
			if v, ok := params[name]; ok {
				item[name] = v
			}
		}
		return []map[string]any{item}, false, nil
	}
	list, ok := raw.([]any)
	if !ok || len(list) == 0 {
		return nil, true, badRequest("missing batch input to process")
	}
	items = make([]map[string]any, len(list))
	for i, v := range list {
		item, ok := v.(map[string]any)
		if !ok {
			return nil, true, badRequest("failed to parse batch input")
		}
		items[i] = item
	}
	return items, true, nil
}

// decodeInput decodes an item's base64 input. If the input is invalid, the error message
// starts with errPrefix, so that it can match Vault's message.
func decodeInput(item map[string]any, errPrefix string) ([]byte, *rejection) {
	text, ok := item["input"].(string)
	if !ok {
		return nil, badRequest("missing input")
	}
	input, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, badRequest("%s%s", errPrefix, err)
	}
	return input, nil
}

func stringParam(params map[string]any, name, fallback string) string {
	if s, ok := params[name].(string); ok && s != "" {
		return s
	}
	return fallback
}

// intParam returns the named parameter as an int. Like Vault, it accepts a number or a
// string.
func intParam(params map[string]any, name string, fallback int) int {
	switch v := params[name].(type) {
	case float64:
		return int(v)
	case string:
		if n, err := strconv.Atoi(v); err == nil {
			return n
		}
	}
	return fallback
}
