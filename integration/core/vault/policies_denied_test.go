package vault_test

import (
	"cmp"
	"net/http"
	"slices"
	"testing"

	"signet/signer"
)

const post, get, del, list = http.MethodPost, http.MethodGet, http.MethodDelete, "LIST"

// A denialCase holds two similar requests: one that the issuer policy must deny, and a
// control that the policy must allow. The control shows that the difference between the
// requests caused the denial.
type denialCase struct {
	name string

	// The denied request.
	path string
	body body

	// The control request.
	controlPath string // defaults to path
	control     body
}

func (s *policySuite) testIssuerDenied(t *testing.T) {
	t.Run("Requests", func(t *testing.T) {
		for _, tc := range slices.Concat(signDenialCases(), macDenialCases(), symmetricDenialCases()) {
			t.Run(tc.name, func(t *testing.T) {
				s.wantDenied(t, s.issuer, post, tc.path, tc.body)
				s.mustDo(t, s.issuer, post, cmp.Or(tc.controlPath, tc.path), tc.control)
			})
		}
	})
	t.Run("Admin", s.testIssuerAdmin)
	t.Run("UnexpectedTypes", s.testUnexpectedTypes)
}

// signDenialCases returns signing requests that each differ from an allowed request in only
// one respect.
func signDenialCases() []denialCase {
	es := signBody(signer.ES256)
	es384 := signBody(signer.ES384)
	rs := signBody(signer.RS256)
	ps := signBody(signer.PS256)
	ed := signBody(signer.EdDSA)
	sign := func(alg signer.Algorithm) string { return "transit/sign/" + ringName(alg) }
	withChanges := func(name string, alg signer.Algorithm, control body, changes body) denialCase {
		return denialCase{name: name, path: sign(alg), body: control.with(changes), control: control}
	}
	withPath := func(name, path string, b body) denialCase {
		return denialCase{name: name, path: path, body: b, controlPath: sign(signer.ES256), control: es}
	}

	return []denialCase{
		withChanges("MissingVersion", signer.ES256, es, body{"key_version": nil}),
		withChanges("NumericVersion", signer.ES256, es, body{"key_version": 1}),
		withChanges("NumericVersionZero", signer.ES256, es, body{"key_version": 0}),
		withChanges("VersionZero", signer.ES256, es, body{"key_version": "0"}),
		withChanges("EmptyVersion", signer.ES256, es, body{"key_version": ""}),
		withChanges("MixedCaseVersionParameter", signer.ES256, es, body{"Key_Version": "0"}),
		withChanges("ASN1", signer.ES256, es, body{"marshaling_algorithm": "asn1"}),
		withChanges("DefaultMarshaling", signer.ES256, es, body{"marshaling_algorithm": nil}),
		withChanges("EmptyMarshaling", signer.ES256, es, body{"marshaling_algorithm": ""}),
		withChanges("WrongHash", signer.ES256, es, body{"hash_algorithm": "sha2-512"}),
		withChanges("WeakHash", signer.RS256, rs, body{"hash_algorithm": "sha1"}),
		withChanges("NoHash", signer.RS256, rs, body{"hash_algorithm": "none"}),
		withChanges("DefaultHash", signer.ES384, es384, body{"hash_algorithm": nil}),
		withChanges("EmptyHash", signer.ES384, es384, body{"hash_algorithm": ""}),
		withChanges("LegacyHashParameter", signer.ES256, es, body{"algorithm": "sha2-512"}),
		// "urlalgorithm" is Vault's name for the HASH segment of sign/KEY/HASH.
		withChanges("URLAlgorithmParameter", signer.ES256, es, body{"urlalgorithm": "sha2-512"}),
		withChanges("NotPrehashed", signer.ES256, es, body{"prehashed": "false"}),
		withChanges("PrehashedMissing", signer.ES256, es, body{"prehashed": nil}),
		withChanges("PrehashedEmpty", signer.ES256, es, body{"prehashed": ""}),
		withChanges("RS256WithPSS", signer.RS256, rs, body{"signature_algorithm": "pss"}),
		withChanges("RS256DefaultPadding", signer.RS256, rs, body{"signature_algorithm": nil}),
		withChanges("RS256EmptyPadding", signer.RS256, rs, body{"signature_algorithm": ""}),
		withChanges("PS256WithPKCS1", signer.PS256, ps, body{"signature_algorithm": "pkcs1v15"}),
		withChanges("LongSalt", signer.PS256, ps, body{"salt_length": "auto"}),
		withChanges("DefaultSalt", signer.PS256, ps, body{"salt_length": nil}),
		withChanges("EmptySalt", signer.PS256, ps, body{"salt_length": ""}),
		withChanges("PrehashedEd25519", signer.EdDSA, ed, body{"prehashed": "true"}),
		withChanges("UnlistedParameter", signer.ES256, es, body{"context": b64("x")}),
		withPath("WrongHashInPath", sign(signer.ES256)+"/sha2-512", es.with(body{"hash_algorithm": nil})),
		withPath("CorrectHashInPath", sign(signer.ES256)+"/sha2-256", es),
		withPath("HMACWithSigningKey", "transit/hmac/"+ringName(signer.ES256), hmacBody()),
		withPath("OtherKey", "transit/sign/policy-unrelated", es),
		withPath("OtherMount", "transit2/sign/"+ringName(signer.ES256), es),
	}
}

// macDenialCases returns requests that try to use the refresh token MAC key for something
// other than deriving Signet's secret.
func macDenialCases() []denialCase {
	control := labelBody()
	controlPath := "transit/hmac/" + macKey
	withChanges := func(name string, changes body) denialCase {
		return denialCase{name: name, path: controlPath, body: control.with(changes), control: control}
	}
	withPath := func(name, path string, b body) denialCase {
		return denialCase{name: name, path: path, body: b, controlPath: controlPath, control: control}
	}

	return []denialCase{
		withChanges("WrongLabel", body{"input": b64("signet refresh v2")}),
		withChanges("LabelWithSuffix", body{"input": b64("signet refresh v1 and more")}),
		withChanges("MACKeyWithKIDLabel", body{"input": b64("signet-kid")}),
		withChanges("EmptyLabel", body{"input": ""}),
		withChanges("NoLabel", body{"input": nil}),
		withChanges("LabelWithBatch", body{"batch_input": []any{map[string]string{"input": b64("x")}}}),
		withChanges("BatchWithOtherLabel", body{"input": nil, "batch_input": []any{map[string]string{"input": b64("x")}}}),
		withChanges("MACKeyWrongHash", body{"algorithm": "sha2-512"}),
		withChanges("MACKeyMissingVersion", body{"key_version": nil}),
		withChanges("MACKeyNumericVersion", body{"key_version": 1}),
		withChanges("MACKeyEmptyVersion", body{"key_version": ""}),
		withPath("MACKeyWrongHashInPath", controlPath+"/sha2-512", control),
		withPath("MACKeyCorrectHashInPath", controlPath+"/sha2-256", control),
		withPath("MACKeyVerify", "transit/verify/"+macKey, body{"input": b64("x"), "hmac": "vault:v1:" + b64("y")}),
	}
}

// symmetricDenialCases is like signDenialCases, but for an HS256 ring.
func symmetricDenialCases() []denialCase {
	ring := ringName(signer.HS256)
	sign := hmacBody()
	kid := body{"key_version": "1", "input": b64("signet-kid")} // the HMAC from which a kid is derived
	verify := body{"input": b64("x"), "hmac": "vault:v1:" + b64("placeholder for an HMAC signature"), "hash_algorithm": "sha2-256"}
	withChanges := func(name, operation string, control, changes body) denialCase {
		return denialCase{name: name, path: "transit/" + operation + "/" + ring, body: control.with(changes), control: control}
	}
	return []denialCase{
		withChanges("HS256WrongHash", "hmac", sign, body{"algorithm": "sha2-512"}),
		withChanges("HS256EmptyHash", "hmac", sign, body{"algorithm": ""}),
		withChanges("HS256MissingVersion", "hmac", sign, body{"key_version": nil}),
		withChanges("HS256VersionZero", "hmac", sign, body{"key_version": "0"}),
		withChanges("HS256EmptyVersion", "hmac", sign, body{"key_version": ""}),
		withChanges("HS256WrongKIDLabel", "hmac", kid, body{"input": b64("signet-other")}),
		withChanges("VerifyWrongHash", "verify", verify, body{"hash_algorithm": "sha2-512"}),
		withChanges("VerifyEmptyHash", "verify", verify, body{"hash_algorithm": ""}),
		withChanges("VerifySignature", "verify", verify, body{"signature": "vault:v1:" + b64("x")}),
		withChanges("VerifyBatch", "verify", verify, body{"batch_input": []any{map[string]string{"input": b64("x")}}}),
		{
			name: "HS256WrongHashInPath", path: "transit/hmac/" + ring + "/sha2-512", body: sign.with(body{"algorithm": nil}),
			controlPath: "transit/hmac/" + ring, control: sign,
		},
	}
}

// testIssuerAdmin checks that the issuer role cannot administer Vault or its keys. Each
// request is repeated as root to show that the path exists.
func (s *policySuite) testIssuerAdmin(t *testing.T) {
	for _, tc := range []struct {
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
		t.Run(tc.name, func(t *testing.T) {
			s.wantDenied(t, s.issuer, tc.method, tc.path, orNil(tc.body))
			s.wantRootAllowed(t, tc.method, tc.path, orNil(tc.body))
		})
	}
}

// wantRootAllowed asserts that a request sent as root reaches its handler. The operation
// itself may fail, for example because the key is not deletable.
func (s *policySuite) wantRootAllowed(t *testing.T, method, path string, body any) {
	t.Helper()
	switch status, out := s.vault.Do(t, s.root, method, path, body); status {
	case http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed:
		t.Errorf("%s %s as root: got %d %v, want the request to reach its handler", method, path, status, errorMessages(out))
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
func (s *policySuite) testUnexpectedTypes(t *testing.T) {
	control := signBody(signer.ES256)
	path := "transit/sign/" + ringName(signer.ES256)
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
		"EmptyListAsLabel": []any{}, "TwoLabels": b64("signet refresh v1") + "," + b64("signet refresh v1"), "LabelWithLeadingSpace": " " + b64("signet refresh v1"),
	} {
		t.Run(name, func(t *testing.T) {
			if status, out := s.vault.Do(t, s.issuer, post, labelPath, label.with(body{"input": value})); status/100 == 2 {
				t.Errorf("Vault derived a secret from input %v: %v", value, out["data"])
			}
			s.mustDo(t, s.issuer, post, labelPath, label)
		})
	}
}
