package vaultinittest

import (
	"cmp"
	"net/http"
	"slices"
	"testing"

	"signet/signer"
)

const post, get, del, list = http.MethodPost, http.MethodGet, http.MethodDelete, "LIST"

// A denialCase pairs a request that the issuer policy must deny with a similar control
// request that it must allow. The control shows that the denial was caused by the
// difference between the two requests.
type attempt struct {
	name string

	// The denied request.
	path string
	body body

	// The control request.
	controlPath string // defaults to path
	control     body
}

func (s *suite) testIssuerDenied(t *testing.T) {
	t.Run("Requests", func(t *testing.T) {
		for _, a := range slices.Concat(signAttempts(), macAttempts(), symmetricAttempts()) {
			t.Run(a.name, func(t *testing.T) {
				s.wantDenied(t, s.issuer, post, a.path, a.body)
				s.mustDo(t, s.issuer, post, cmp.Or(a.controlPath, a.path), a.control)
			})
		}
	})
	t.Run("Admin", s.testIssuerAdmin)
	t.Run("UnexpectedTypes", s.testUnexpectedTypes)
}

// signDenialCases returns signing requests that each differ from an allowed request in a
// single way.
func signAttempts() []attempt {
	es := signBody(signer.ES256)
	es384 := signBody(signer.ES384)
	rs := signBody(signer.RS256)
	ps := signBody(signer.PS256)
	ed := signBody(signer.EdDSA)
	sign := func(alg signer.Algorithm) string { return "transit/sign/" + ringOf(alg) }
	changed := func(name string, alg signer.Algorithm, control body, changes body) attempt {
		return attempt{name: name, path: sign(alg), body: control.with(changes), control: control}
	}
	onOtherPath := func(name, path string, b body) attempt {
		return attempt{name: name, path: path, body: b, controlPath: sign(signer.ES256), control: es}
	}
	return []attempt{
		changed("MissingVersion", signer.ES256, es, body{"key_version": nil}),
		changed("NumericVersion", signer.ES256, es, body{"key_version": 1}),
		changed("NumericVersionZero", signer.ES256, es, body{"key_version": 0}),
		changed("VersionZero", signer.ES256, es, body{"key_version": "0"}),
		changed("EmptyVersion", signer.ES256, es, body{"key_version": ""}),
		changed("MixedCaseVersionParameter", signer.ES256, es, body{"Key_Version": "0"}),
		changed("ASN1", signer.ES256, es, body{"marshaling_algorithm": "asn1"}),
		changed("DefaultMarshaling", signer.ES256, es, body{"marshaling_algorithm": nil}),
		changed("EmptyMarshaling", signer.ES256, es, body{"marshaling_algorithm": ""}),
		changed("WrongHash", signer.ES256, es, body{"hash_algorithm": "sha2-512"}),
		changed("WeakHash", signer.RS256, rs, body{"hash_algorithm": "sha1"}),
		changed("NoHash", signer.RS256, rs, body{"hash_algorithm": "none"}),
		changed("DefaultHash", signer.ES384, es384, body{"hash_algorithm": nil}),
		changed("EmptyHash", signer.ES384, es384, body{"hash_algorithm": ""}),
		changed("LegacyHashParameter", signer.ES256, es, body{"algorithm": "sha2-512"}),
		// Vault calls the HASH segment of sign/KEY/HASH "urlalgorithm".
		changed("URLAlgorithmParameter", signer.ES256, es, body{"urlalgorithm": "sha2-512"}),
		changed("NotPrehashed", signer.ES256, es, body{"prehashed": "false"}),
		changed("PrehashedMissing", signer.ES256, es, body{"prehashed": nil}),
		changed("PrehashedEmpty", signer.ES256, es, body{"prehashed": ""}),
		changed("RS256WithPSS", signer.RS256, rs, body{"signature_algorithm": "pss"}),
		changed("RS256DefaultPadding", signer.RS256, rs, body{"signature_algorithm": nil}),
		changed("RS256EmptyPadding", signer.RS256, rs, body{"signature_algorithm": ""}),
		changed("PS256WithPKCS1", signer.PS256, ps, body{"signature_algorithm": "pkcs1v15"}),
		changed("LongSalt", signer.PS256, ps, body{"salt_length": "auto"}),
		changed("DefaultSalt", signer.PS256, ps, body{"salt_length": nil}),
		changed("EmptySalt", signer.PS256, ps, body{"salt_length": ""}),
		changed("PrehashedEd25519", signer.EdDSA, ed, body{"prehashed": "true"}),
		changed("UnlistedParameter", signer.ES256, es, body{"context": b64("x")}),
		onOtherPath("WrongHashInPath", sign(signer.ES256)+"/sha2-512", es.with(body{"hash_algorithm": nil})),
		onOtherPath("CorrectHashInPath", sign(signer.ES256)+"/sha2-256", es),
		onOtherPath("HMACWithSigningKey", "transit/hmac/"+ringOf(signer.ES256), hmacBody()),
		onOtherPath("OtherKey", "transit/sign/policy-unrelated", es),
		onOtherPath("OtherMount", "transit2/sign/"+ringOf(signer.ES256), es),
	}
}

// macDenialCases returns requests that try to use the refresh token MAC key for something
// other than deriving Signet's secret.
func macAttempts() []attempt {
	control := labelBody()
	controlPath := "transit/hmac/" + macKey
	changed := func(name string, changes body) attempt {
		return attempt{name: name, path: controlPath, body: control.with(changes), control: control}
	}
	onOtherPath := func(name, path string, b body) attempt {
		return attempt{name: name, path: path, body: b, controlPath: controlPath, control: control}
	}
	return []attempt{
		changed("WrongLabel", body{"input": b64("signet refresh v2")}),
		changed("LabelWithSuffix", body{"input": b64("signet refresh v1 and more")}),
		changed("MACKeyWithKIDLabel", body{"input": b64("signet-kid")}),
		changed("EmptyLabel", body{"input": ""}),
		changed("NoLabel", body{"input": nil}),
		changed("LabelWithBatch", body{"batch_input": []any{map[string]string{"input": b64("x")}}}),
		changed("BatchOfOtherLabels", body{"input": nil, "batch_input": []any{map[string]string{"input": b64("x")}}}),
		changed("MACKeyWrongHash", body{"algorithm": "sha2-512"}),
		changed("MACKeyMissingVersion", body{"key_version": nil}),
		changed("MACKeyNumericVersion", body{"key_version": 1}),
		changed("MACKeyEmptyVersion", body{"key_version": ""}),
		onOtherPath("MACKeyWrongHashInPath", controlPath+"/sha2-512", control),
		onOtherPath("MACKeyCorrectHashInPath", controlPath+"/sha2-256", control),
		onOtherPath("MACKeyVerify", "transit/verify/"+macKey, body{"input": b64("x"), "hmac": "vault:v1:" + b64("y")}),
	}
}

// symmetricDenialCases is like signDenialCases, but for an HS256 ring.
func symmetricAttempts() []attempt {
	ring := ringOf(signer.HS256)
	sign := hmacBody()
	kid := body{"key_version": "1", "input": b64("signet-kid")} // the HMAC from which a kid is derived
	verify := body{"input": b64("x"), "hmac": "vault:v1:" + b64("placeholder for an HMAC signature"), "hash_algorithm": "sha2-256"}
	changed := func(name, verb string, control, changes body) attempt {
		return attempt{name: name, path: "transit/" + verb + "/" + ring, body: control.with(changes), control: control}
	}
	return []attempt{
		changed("HS256WrongHash", "hmac", sign, body{"algorithm": "sha2-512"}),
		changed("HS256EmptyHash", "hmac", sign, body{"algorithm": ""}),
		changed("HS256MissingVersion", "hmac", sign, body{"key_version": nil}),
		changed("HS256VersionZero", "hmac", sign, body{"key_version": "0"}),
		changed("HS256EmptyVersion", "hmac", sign, body{"key_version": ""}),
		changed("HS256WrongKIDLabel", "hmac", kid, body{"input": b64("signet-other")}),
		changed("VerifyWrongHash", "verify", verify, body{"hash_algorithm": "sha2-512"}),
		changed("VerifyEmptyHash", "verify", verify, body{"hash_algorithm": ""}),
		changed("VerifySignature", "verify", verify, body{"signature": "vault:v1:" + b64("x")}),
		changed("VerifyBatch", "verify", verify, body{"batch_input": []any{map[string]string{"input": b64("x")}}}),
		{
			name: "HS256WrongHashInPath", path: "transit/hmac/" + ring + "/sha2-512", body: sign.with(body{"algorithm": nil}),
			controlPath: "transit/hmac/" + ring, control: sign,
		},
	}
}

// testIssuerAdmin checks that the issuer cannot administer Vault or its keys. Each request is
// repeated as root to show that the path exists.
func (s *suite) testIssuerAdmin(t *testing.T) {
	for _, a := range []struct {
		name, method, path string
		body               body
	}{
		{"ExportKey", get, "transit/export/signing-key/" + scratchRing, nil},
		{"ExportPublicKey", get, "transit/export/public-key/" + scratchRing, nil},
		{"ExportMACKey", get, "transit/export/hmac-key/" + macKey, nil},
		{"BackUpKey", get, "transit/backup/" + scratchRing, nil},
		{"RestoreKey", post, "transit/restore/" + scratchRing, body{"backup": b64("x")}},
		{"RotateKey", post, "transit/keys/" + scratchRing + "/rotate", nil},
		{"RotateMACKey", post, "transit/keys/" + macKey + "/rotate", nil},
		{"ConfigureKey", post, "transit/keys/" + scratchRing + "/config", body{"min_decryption_version": "1"}},
		{"ConfigureMACKey", post, "transit/keys/" + macKey + "/config", body{"min_decryption_version": "1"}},
		{"TrimKey", post, "transit/keys/" + scratchRing + "/trim", body{"min_available_version": "1"}},
		{"DeleteKey", del, "transit/keys/" + scratchRing, nil},
		{"CreateOtherKey", post, "transit/keys/policy-another", body{"type": "ed25519"}},
		{"WriteOwnKey", post, "transit/keys/" + scratchRing, body{"type": "ecdsa-p256"}},
		{"ListKeys", list, "transit/keys", nil},
		{"ReadOtherKey", get, "transit/keys/policy-another", nil},
		{"ImportKey", post, "transit/keys/policy-imported/import", body{}},
		{"ListPolicies", list, "sys/policies/acl", nil},
		{"ReadOwnPolicy", get, "sys/policies/acl/signet-issuer", nil},
		{"WritePolicy", post, "sys/policies/acl/policy-another", body{"policy": `path "sys/mounts" { capabilities = ["read"] }`}},
		{"ReadOwnRole", get, "auth/approle/role/signet-issuer", nil},
		{"CreateSecretID", post, "auth/approle/role/signet-issuer/secret-id", nil},
		{"ListMounts", get, "sys/mounts", nil},
		{"TuneMount", post, "sys/mounts/transit/tune", body{"description": "Signet"}},
		{"ListAuditDevices", get, "sys/audit", nil},
		{"AuditHash", post, "sys/audit-hash/file", body{"input": "x"}},
	} {
		t.Run(a.name, func(t *testing.T) {
			s.wantDenied(t, s.issuer, a.method, a.path, orNil(a.body))
			s.wantRootAllowed(t, a.method, a.path, orNil(a.body))
		})
	}
}

// wantRootAllowed asserts that a request sent as root reaches its handler. The operation
// itself may fail, for example because the key is not deletable.
func (s *suite) wantRootAllowed(t *testing.T, method, path string, body any) {
	t.Helper()
	switch status, out := s.vault.Do(t, s.root, method, path, body); status {
	case http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed:
		t.Errorf("%s %s as root: got %d %v, want the request to reach its handler", method, path, status, messages(out))
	}
}

// orNil converts a nil map to a nil interface value, so that the request has no body
// instead of the JSON body "null".
func orNil(b body) any {
	if b == nil {
		return nil
	}
	return b
}

// testUnexpectedTypes sets restricted parameters to lists and to strings that contain
// commas or spaces. Some of these values get past the policy. An empty list, for example,
// contains no value for the policy to deny. In those cases, the transit engine must reject
// the request.
func (s *suite) testUnexpectedTypes(t *testing.T) {
	control := signBody(signer.ES256)
	path := "transit/sign/" + ringOf(signer.ES256)
	for name, value := range map[string]any{"EmptyList": []any{}, "SingleElementList": []any{"1"}, "Commas": "1,1", "LeadingSpace": " 1"} {
		t.Run(name, func(t *testing.T) {
			if status, out := s.vault.Do(t, s.issuer, post, path, control.with(body{"key_version": value})); status/100 == 2 {
				t.Errorf("Vault signed with key_version %v: %v", value, out["data"])
			}
			s.mustDo(t, s.issuer, post, path, control)
		})
	}
	label := labelBody()
	labelPath := "transit/hmac/" + macKey
	for name, value := range map[string]any{
		"EmptyLabel": []any{}, "TwoLabels": b64("signet refresh v1") + "," + b64("signet refresh v1"), "LabelWithLeadingSpace": " " + b64("signet refresh v1"),
	} {
		t.Run(name, func(t *testing.T) {
			if status, out := s.vault.Do(t, s.issuer, post, labelPath, label.with(body{"input": value})); status/100 == 2 {
				t.Errorf("Vault derived a secret from input %v: %v", value, out["data"])
			}
			s.mustDo(t, s.issuer, post, labelPath, label)
		})
	}
}
