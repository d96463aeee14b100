package transittest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"math/big"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/vaultkeys/vaultapi"
)

// testReadListsVersions checks that reading a key lists only the versions that can verify.
func testReadListsVersions(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 4)
	s.wantVersions(t, name, 1, 2, 3, 4)
	s.configure(t, name, minimums{MinDec: 3, MinEnc: 0})
	s.wantVersions(t, name, 3, 4)
	k := s.read(t, name)
	if k.Type != "ecdsa-p256" || k.Latest != 4 || k.MinDec != 3 || k.MinEnc != 0 {
		t.Fatalf("unexpected key data: %+v", k)
	}
	for n, v := range k.Keys {
		if age := time.Since(v.CreationTime); age < -time.Hour || age > time.Hour {
			t.Errorf("version %s was created %v ago", n, age)
		}
	}
}

// testMinimumsAndTrim checks that raising min_decryption_version is reversible but trimming
// is not.
func testMinimumsAndTrim(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 4)
	first := s.read(t, name).Keys["1"].PublicKey

	// Lowering min_decryption_version restores the old versions.
	s.configure(t, name, minimums{MinDec: 3, MinEnc: 3})
	s.configure(t, name, minimums{MinDec: 1, MinEnc: 3})
	s.wantVersions(t, name, 1, 2, 3, 4)
	if again := s.read(t, name).Keys["1"].PublicKey; again != first {
		t.Fatal("version 1 was restored with a different key")
	}

	// Only versions below both min_decryption_version and min_encryption_version can be
	// trimmed, and trimming is permanent.
	s.configure(t, name, minimums{MinDec: 3, MinEnc: 3})
	s.wantRejected(t, "keys/"+name+"/trim", params{"min_available_version": "4"}, vaultapi.ErrBadRequest)
	s.write(t, "keys/"+name+"/trim", params{"min_available_version": "3"}, nil)
	s.wantRejected(t, "keys/"+name+"/config", params{"min_decryption_version": "1"}, vaultapi.ErrBadRequest)
	s.wantVersions(t, name, 3, 4)
}

// testInconsistentMinimums checks that inconsistent values of min_decryption_version and
// min_encryption_version (the "minimums") are rejected.
func testInconsistentMinimums(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 3)
	config := "keys/" + name + "/config"
	s.wantRejected(t, config, minimums{MinDec: 1, MinEnc: 4}.params(), vaultapi.ErrBadRequest) // no version could sign
	s.wantRejected(t, config, minimums{MinDec: 4, MinEnc: 4}.params(), vaultapi.ErrBadRequest) // no version could sign or verify
	s.wantRejected(t, config, minimums{MinDec: 3, MinEnc: 2}.params(), vaultapi.ErrBadRequest) // version 2 could sign but not verify
	s.configure(t, name, minimums{MinDec: 2, MinEnc: 3})

	// Trimming requires min_encryption_version to be set.
	noMinEnc := s.create(t, "ecdsa-p256", 2)
	s.configure(t, noMinEnc, minimums{MinDec: 2, MinEnc: 0})
	s.wantRejected(t, "keys/"+noMinEnc+"/trim", params{"min_available_version": "2"}, vaultapi.ErrBadRequest)
}

func testMissingKeys(t *testing.T, s *suite) {
	var out keyResponse
	if _, err := s.backend.Read(t.Context(), "transit/keys/no-such-key", &out); !errors.Is(err, vaultapi.ErrNotFound) {
		t.Fatalf("reading a missing key: got %v, want ErrNotFound", err)
	}
	if _, err := s.backend.Read(t.Context(), "no-such-mount/keys/k", &out); !errors.Is(err, vaultapi.ErrNotFound) {
		t.Fatalf("reading an unmounted path: got %v, want ErrNotFound", err)
	}
	s.wantRejected(t, "sign/no-such-key", signRequest(1, "x"), vaultapi.ErrNotFound)
	s.wantRejected(t, "verify/no-such-key", params{"input": b64("x"), "hmac": "vault:v1:" + b64("x")}, vaultapi.ErrNotFound)
	s.wantRejected(t, "hmac/no-such-key", params{"input": b64("x"), "key_version": "1"}, vaultapi.ErrNotFound)
	s.wantRejected(t, "keys/no-such-key/config", minimums{MinDec: 1, MinEnc: 1}.params(), vaultapi.ErrBadRequest)
	s.wantRejected(t, "keys/no-such-key/rotate", params{}, vaultapi.ErrNotFound)
}

// signRequest returns a request for an ES256 signature.
func signRequest(version int, input string) params {
	return params{"input": b64(input), "key_version": strconv.Itoa(version), "marshaling_algorithm": "jws", "hash_algorithm": "sha2-256"}
}

// batchRequest returns a batch request for ES256 signatures.
func batchRequest(version int, items ...map[string]string) params {
	if items == nil {
		items = []map[string]string{} // nil encodes as null, which Vault does not treat as a batch
	}
	return params{"batch_input": items, "key_version": strconv.Itoa(version), "marshaling_algorithm": "jws", "hash_algorithm": "sha2-256"}
}

func testSignUsesRequestedVersion(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 3)
	for version := 1; version <= 3; version++ {
		r := s.call(t, "sign/"+name, signRequest(version, "input"))
		if r.KeyVersion != version || !strings.HasPrefix(r.Signature, prefix(version)) {
			t.Fatalf("version %d: got %+v, want a signature by that version", version, r)
		}
		digest := sha256.Sum256([]byte("input"))
		if !verifyES256(t, s, name, version, digest[:], r.Signature) {
			t.Fatalf("version %d: signature does not verify with that version's key", version)
		}
	}
}

// testSignErrors checks that signing fails if the version does not exist, if it is below
// min_encryption_version, or if the input is invalid.
func testSignErrors(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 3)
	s.wantRejected(t, "sign/"+name, signRequest(4, "input"), vaultapi.ErrVersionRejected)

	s.configure(t, name, minimums{MinDec: 1, MinEnc: 2})
	s.wantRejected(t, "sign/"+name, signRequest(1, "input"), vaultapi.ErrVersionRejected)
	s.call(t, "sign/"+name, signRequest(2, "input"))
	s.configure(t, name, minimums{MinDec: 1, MinEnc: 0})
	s.call(t, "sign/"+name, signRequest(1, "input"))

	bad := signRequest(1, "input")
	bad["input"] = "not base64!"
	s.wantRejected(t, "sign/"+name, bad, vaultapi.ErrBadRequest)
	s.wantRejected(t, "sign/"+name, batchRequest(1), vaultapi.ErrBadRequest)           // an empty batch
	s.call(t, "sign/"+name, params{"key_version": "1", "marshaling_algorithm": "jws"}) // a missing input is treated as empty
}

// testBatchResultsPerItem checks that a batch returns one result per item, in order, and that a
// failed item does not fail the request.
func testBatchResultsPerItem(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 2)
	r := s.call(t, "sign/"+name, batchRequest(1,
		map[string]string{"input": b64("a"), "reference": "ref-a"},
		map[string]string{"input": "not base64!", "reference": "ref-bad"},
		map[string]string{"input": b64("c"), "reference": "ref-c"}))
	if len(r.Batch) != 3 {
		t.Fatalf("got %d results, want 3", len(r.Batch))
	}
	for i, want := range []string{"ref-a", "ref-bad", "ref-c"} {
		if got := r.Batch[i]; got.Reference != want {
			t.Errorf("item %d has reference %q", i, got.Reference)
		}
	}
	if bad := r.Batch[1]; bad.Error == "" || bad.Signature != "" || bad.KeyVersion != 0 {
		t.Errorf("invalid item: got %+v, want only an error", bad)
	}
	for i, input := range map[int]string{0: "a", 2: "c"} {
		digest := sha256.Sum256([]byte(input))
		if got := r.Batch[i]; got.Error != "" || got.KeyVersion != 1 || !verifyES256(t, s, name, 1, digest[:], got.Signature) {
			t.Errorf("item %d: got %+v, want a valid signature by version 1", i, got)
		}
	}

	// If the version is rejected, every item fails.
	s.configure(t, name, minimums{MinDec: 1, MinEnc: 2})
	r = s.call(t, "sign/"+name, batchRequest(1, map[string]string{"input": b64("a")}, map[string]string{"input": b64("b")}))
	for i, got := range r.Batch {
		if !strings.Contains(got.Error, "less than the minimum encryption key version") || got.KeyVersion != 0 || got.Signature != "" {
			t.Errorf("item %d = %+v, want a version error", i, got)
		}
	}
	r = s.call(t, "sign/"+name, batchRequest(3, map[string]string{"input": b64("a")}))
	if len(r.Batch) != 1 || !strings.Contains(r.Batch[0].Error, "higher than the latest key version") {
		t.Errorf("got %+v, want one item with a version error", r)
	}
}

// testBatchIgnoresItemVersions checks that a batch's key_version overrides that of an
// individual item.
func testBatchIgnoresItemVersions(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 2)
	r := s.call(t, "sign/"+name, batchRequest(2, map[string]string{"input": b64("a"), "key_version": "77"}))
	if len(r.Batch) != 1 || r.Batch[0].KeyVersion != 2 || r.Batch[0].Error != "" {
		t.Fatalf("got %+v, want one signature by version 2", r.Batch)
	}
}

// testSignaturesVerifyLocally checks, for each key type, that a signature requested with
// the JWS parameters can be verified with the published public key.
func testSignaturesVerifyLocally(t *testing.T, s *suite) {
	digest := func(h crypto.Hash, input string) []byte {
		w := h.New()
		w.Write([]byte(input))
		return w.Sum(nil)
	}
	for _, tc := range []struct {
		typ      string
		hashName string // empty if the algorithm has a built-in hash
		hash     crypto.Hash
		padding  string
		size     int // signature length in bytes
	}{
		{typ: "ecdsa-p256", hashName: "sha2-256", hash: crypto.SHA256, size: 64},
		{typ: "ecdsa-p384", hashName: "sha2-384", hash: crypto.SHA384, size: 96},
		{typ: "ecdsa-p521", hashName: "sha2-512", hash: crypto.SHA512, size: 132},
		{typ: "rsa-2048", hashName: "sha2-256", hash: crypto.SHA256, padding: "pkcs1v15", size: 256},
		{typ: "rsa-2048", hashName: "sha2-384", hash: crypto.SHA384, padding: "pss", size: 256},
		{typ: "ed25519", size: 64},
	} {
		name := s.create(t, tc.typ, 1)
		in := params{"key_version": "1", "marshaling_algorithm": "jws", "input": b64("input")}
		message := []byte("input")
		if tc.hashName != "" {
			message = digest(tc.hash, "input")
			in["hash_algorithm"] = tc.hashName
			in["prehashed"] = "true"
			in["input"] = base64.StdEncoding.EncodeToString(message)
		}
		if tc.padding != "" {
			in["signature_algorithm"] = tc.padding
		}
		if tc.padding == "pss" {
			in["salt_length"] = "hash"
		}
		r := s.call(t, "sign/"+name, in)
		raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(r.Signature, prefix(1)))
		if err != nil || len(raw) != tc.size {
			t.Fatalf("%s: got %d bytes, want %d (%v)", tc.typ, len(raw), tc.size, err)
		}
		if !verifyRaw(t, s, name, 1, tc.hash, tc.padding, message, raw) {
			t.Errorf("%s %s: the signature does not verify", tc.typ, tc.padding)
		}
	}
}

// testVerifySignature checks that Vault rejects a signature while min_decryption_version is
// above the signature's version, and accepts it again once that minimum is lowered.
func testVerifySignature(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 2)
	sig := s.call(t, "sign/"+name, signRequest(1, "input")).Signature
	check := params{"input": b64("input"), "signature": sig, "marshaling_algorithm": "jws", "hash_algorithm": "sha2-256"}
	if !s.call(t, "verify/"+name, check).Valid {
		t.Fatal("valid signature was rejected")
	}
	check["input"] = b64("other")
	if s.call(t, "verify/"+name, check).Valid {
		t.Fatal("signature was accepted for different input")
	}
	check["input"] = b64("input")

	s.configure(t, name, minimums{MinDec: 2, MinEnc: 2})
	s.wantRejected(t, "verify/"+name, check, vaultapi.ErrVersionRejected)
	s.configure(t, name, minimums{MinDec: 1, MinEnc: 2})
	if !s.call(t, "verify/"+name, check).Valid {
		t.Fatal("valid signature was rejected after lowering min_decryption_version")
	}
}

// testHMACPrefix checks that HMACs are deterministic, that they differ between versions,
// and that Vault reports the version in the HMAC's prefix rather than in key_version. It
// also tests an ECDSA key, because signing keys support HMAC too.
func testHMACPrefix(t *testing.T, s *suite) {
	for _, typ := range []string{"hmac", "ecdsa-p256"} {
		name := s.create(t, typ, 3)
		request := func(version int) params {
			return params{"input": b64("label"), "key_version": strconv.Itoa(version)}
		}
		seen := map[string]bool{}
		for version := 1; version <= 3; version++ {
			r := s.call(t, "hmac/"+name, request(version))
			encoded, ok := strings.CutPrefix(r.HMAC, prefix(version))
			mac, err := base64.StdEncoding.DecodeString(encoded)
			if !ok || err != nil || len(mac) != 32 || r.KeyVersion != 0 {
				t.Fatalf("version %d: got %q with key_version %d, want %s followed by 32 bytes in base64, and no key_version", version, r.HMAC, r.KeyVersion, prefix(version))
			}
			if seen[encoded] {
				t.Fatalf("version %d produced the same HMAC as an earlier version", version)
			}
			seen[encoded] = true
			if again := s.call(t, "hmac/"+name, request(version)); again.HMAC != r.HMAC {
				t.Fatal("HMAC is not deterministic")
			}
		}
		s.configure(t, name, minimums{MinDec: 1, MinEnc: 2})
		s.wantRejected(t, "hmac/"+name, request(1), vaultapi.ErrVersionRejected)
		s.call(t, "hmac/"+name, request(2))
		s.wantRejected(t, "hmac/"+name, request(4), vaultapi.ErrVersionRejected)
	}
}

// testVerifyHMAC checks that a version below min_encryption_version can still verify HMACs,
// but one below min_decryption_version cannot.
func testVerifyHMAC(t *testing.T, s *suite) {
	name := s.create(t, "hmac", 2)
	mac := s.call(t, "hmac/"+name, params{"input": b64("input"), "key_version": "1"}).HMAC
	s.configure(t, name, minimums{MinDec: 1, MinEnc: 2})
	if !s.call(t, "verify/"+name, params{"input": b64("input"), "hmac": mac}).Valid {
		t.Fatal("valid MAC was rejected")
	}
	if s.call(t, "verify/"+name, params{"input": b64("other"), "hmac": mac}).Valid {
		t.Fatal("MAC was accepted for different input")
	}
	r := s.call(t, "verify/"+name, params{"batch_input": []map[string]string{
		{"input": b64("input"), "hmac": mac, "reference": "a"}, {"input": b64("other"), "hmac": mac, "reference": "b"},
	}})
	if len(r.Batch) != 2 || !r.Batch[0].Valid || r.Batch[1].Valid || r.Batch[1].Reference != "b" {
		t.Fatalf("unexpected batch results: %+v", r.Batch)
	}
	s.configure(t, name, minimums{MinDec: 2, MinEnc: 2})
	s.wantRejected(t, "verify/"+name, params{"input": b64("input"), "hmac": mac}, vaultapi.ErrVersionRejected)
}

// testHMACKeyListsNoVersions checks that an hmac key requires key_size, does not list its
// versions and cannot sign.
func testHMACKeyListsNoVersions(t *testing.T, s *suite) {
	if _, err := s.backend.Write(t.Context(), "transit/keys/conformance-no-size", params{"type": "hmac"}, nil); err == nil {
		t.Fatal("created an hmac key without key_size")
	}
	name := s.create(t, "hmac", 3)
	s.configure(t, name, minimums{MinDec: 2, MinEnc: 2})
	if k := s.read(t, name); len(k.Keys) != 0 || k.Latest != 3 || k.MinDec != 2 || k.MinEnc != 2 || k.Type != "hmac" {
		t.Fatalf("unexpected key data: %+v", k)
	}
	s.wantRejected(t, "sign/"+name, signRequest(3, "input"), vaultapi.ErrBadRequest)
}

// testRecreatedKeyRestartsAtVersion1 checks that deletion requires deletion_allowed and that a
// recreated key restarts at version 1, so a version number alone does not identify a key.
func testRecreatedKeyRestartsAtVersion1(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 2)
	old := s.read(t, name).Keys["1"].PublicKey
	if _, err := s.backend.Delete(t.Context(), "transit/keys/"+name); !errors.Is(err, vaultapi.ErrBadRequest) {
		t.Fatalf("deleting without deletion_allowed: got %v, want ErrBadRequest", err)
	}
	s.write(t, "keys/"+name+"/config", params{"deletion_allowed": "true"}, nil)
	if _, err := s.backend.Delete(t.Context(), "transit/keys/"+name); err != nil {
		t.Fatalf("deleting: %v", err)
	}
	s.write(t, "keys/"+name, params{"type": "ecdsa-p256"}, nil)
	s.wantVersions(t, name, 1)
	if s.read(t, name).Keys["1"].PublicKey == old {
		t.Fatal("recreated key has the deleted key's public key")
	}
}

func testResponsesIncludeDate(t *testing.T, s *suite) {
	name := s.create(t, "ecdsa-p256", 1)
	var out keyResponse
	meta, err := s.backend.Read(t.Context(), "transit/keys/"+name, &out)
	if err != nil {
		t.Fatal(err)
	}
	if meta.RequestID == "" || meta.Date.IsZero() || meta.Date.Nanosecond() != 0 || time.Since(meta.Date).Abs() > time.Minute {
		t.Fatalf("got %+v, want a request ID and a current date in whole seconds", meta)
	}
}

func prefix(version int) string { return "vault:v" + strconv.Itoa(version) + ":" }

func b64(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

// publicKey reads a version's public key from the backend.
func publicKey(t *testing.T, s *suite, name string, version int) crypto.PublicKey {
	t.Helper()
	text := s.read(t, name).Keys[strconv.Itoa(version)].PublicKey
	block, _ := pem.Decode([]byte(text))
	if block == nil { // Ed25519: the raw bytes in base64
		raw, err := base64.StdEncoding.DecodeString(text)
		if err != nil || len(raw) != ed25519.PublicKeySize {
			t.Fatalf("public key %q: %v", text, err)
		}
		return ed25519.PublicKey(raw)
	}
	pub, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		t.Fatalf("public key %q: %v", text, err)
	}
	return pub
}

// verifyES256 reports whether an ES256 signature in Vault's format is valid.
func verifyES256(t *testing.T, s *suite, name string, version int, digest []byte, signature string) bool {
	t.Helper()
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(signature, prefix(version)))
	return err == nil && verifyRaw(t, s, name, version, crypto.SHA256, "", digest, raw)
}

// verifyRaw reports whether raw is a valid signature of message. For every key type except
// Ed25519, message must be a digest.
func verifyRaw(t *testing.T, s *suite, name string, version int, h crypto.Hash, padding string, message, raw []byte) bool {
	t.Helper()
	switch pub := publicKey(t, s, name, version).(type) {
	case *ecdsa.PublicKey:
		half := len(raw) / 2
		return ecdsa.Verify(pub, message, new(big.Int).SetBytes(raw[:half]), new(big.Int).SetBytes(raw[half:]))
	case *rsa.PublicKey:
		if padding == "pss" {
			return rsa.VerifyPSS(pub, h, message, raw, &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash}) == nil
		}
		return rsa.VerifyPKCS1v15(pub, h, message, raw) == nil
	case ed25519.PublicKey:
		return ed25519.Verify(pub, message, raw)
	default:
		t.Fatalf("unexpected public key type %T", pub)
		return false
	}
}
