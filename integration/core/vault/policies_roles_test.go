package vault_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"signet/signer"
)

// testKeeper checks that the keeper can add and retire key versions. It must not be able to
// sign, to delete or export keys, or to enable deletion or export.
func (s *policySuite) testKeeper(t *testing.T) {
	ring := ringName(signer.ES512) // the RotatesAndRetires subtest leaves this ring with only version 2
	key := "transit/keys/" + ring
	config := key + "/config"

	t.Run("RotatesAndRetires", func(t *testing.T) {
		s.mustDo(t, s.keeper, post, key+"/rotate", nil)
		s.mustDo(t, s.keeper, post, config, body{"min_encryption_version": "2"})
		s.mustDo(t, s.keeper, post, config, body{"min_decryption_version": "2", "min_encryption_version": "2"})
		s.mustDo(t, s.keeper, post, key+"/trim", body{"min_available_version": "2"})

		got := s.mustDo(t, s.keeper, get, key, nil)
		for _, field := range []string{"latest_version", "min_decryption_version", "min_encryption_version", "min_available_version"} {
			if got[field] != 2.0 {
				t.Errorf("%s is %v, want 2", field, got[field])
			}
		}
	})

	t.Run("CannotSign", func(t *testing.T) {
		for _, alg := range communityAlgorithms() {
			path := "transit/sign/" + ringName(alg)
			control := signBody(alg)
			if alg.Symmetric() {
				path = "transit/hmac/" + ringName(alg)
				control = hmacBody()
			}
			if ringName(alg) == ring { // version 1 of this ring was retired above
				control = control.with(body{"key_version": "2"})
			}
			s.wantDenied(t, s.keeper, post, path, control)
			s.mustDo(t, s.issuer, post, path, control)
		}
	})

	t.Run("CannotDeriveRefreshSecrets", func(t *testing.T) {
		s.wantDenied(t, s.keeper, post, "transit/hmac/"+macKey, labelBody())
		s.mustDo(t, s.issuer, post, "transit/hmac/"+macKey, labelBody())
	})
	control := body{"min_decryption_version": "2"} // an allowed request; a no-op, because min_decryption_version is already 2

	for name, b := range map[string]body{
		"Exportable":            {"exportable": true},
		"ExportableString":      {"exportable": "true"},
		"AllowPlaintextBackup":  {"allow_plaintext_backup": true},
		"DeletionAllowed":       {"deletion_allowed": true},
		"AutoRotatePeriod":      {"auto_rotate_period": "1h"},
		"ExportableWithMinimum": {"min_decryption_version": "2", "exportable": true},
		"ZeroMinimum":           {"min_encryption_version": "0"},
		"NumericZeroMinimum":    {"min_encryption_version": 0},
		"EmptyMinimum":          {"min_encryption_version": ""},
	} {
		t.Run("CannotConfigure/"+name, func(t *testing.T) {
			s.wantDenied(t, s.keeper, post, config, b)
			s.mustDo(t, s.keeper, post, config, control)
		})
	}

	for name, request := range map[string]struct{ method, path string }{
		"DeleteKey":    {del, key},
		"CreateKey":    {post, "transit/keys/policy-new-key"},
		"ExportKey":    {get, "transit/export/signing-key/" + ring},
		"BackUpKey":    {get, "transit/backup/" + ring},
		"RotateMACKey": {post, "transit/keys/" + macKey + "/rotate"},
	} {
		t.Run("Cannot/"+name, func(t *testing.T) {
			s.wantDenied(t, s.keeper, request.method, request.path, nil)
			s.wantRootAllowed(t, request.method, request.path, nil)
		})
	}
}

// testAuditor checks that the auditor can read keys, and can compute the hashes needed to
// search the audit log. It must not be able to sign or to change anything.
func (s *policySuite) testAuditor(t *testing.T) {
	ring := ringName(signer.ES256)

	t.Run("Reads", func(t *testing.T) {
		names := stringList(s.mustDo(t, s.auditor, list, "transit/keys", nil)["keys"])
		for _, name := range []string{ring, macKey} {
			if !slices.Contains(names, name) {
				t.Errorf("%s is not in the list %v", name, names)
			}
			s.mustDo(t, s.auditor, get, "transit/keys/"+name, nil)
		}
		if devices := s.mustDo(t, s.auditor, get, "sys/audit", nil); devices["file/"] == nil {
			t.Errorf("the audit device is not listed: %v", devices)
		}

		hash := s.mustDo(t, s.auditor, post, "sys/audit-hash/file", body{"input": "x"})["hash"]
		if text, _ := hash.(string); !strings.HasPrefix(text, "hmac-sha256:") {
			t.Errorf("got hash %v, want an hmac-sha256 value", hash)
		}
	})

	t.Run("CannotSign", func(t *testing.T) {
		s.wantDenied(t, s.auditor, post, "transit/sign/"+ring, signBody(signer.ES256))
		s.mustDo(t, s.issuer, post, "transit/sign/"+ring, signBody(signer.ES256))
	})
	t.Run("CannotDeriveRefreshSecrets", func(t *testing.T) {
		s.wantDenied(t, s.auditor, post, "transit/hmac/"+macKey, labelBody())
		s.mustDo(t, s.issuer, post, "transit/hmac/"+macKey, labelBody())
	})
	t.Run("CannotRotate", func(t *testing.T) {
		s.wantDenied(t, s.auditor, post, "transit/keys/"+ring+"/rotate", nil)
		s.mustDo(t, s.keeper, post, "transit/keys/"+ring+"/rotate", nil)
	})
	t.Run("CannotConfigure", func(t *testing.T) {
		control := body{"min_decryption_version": "1"}
		s.wantDenied(t, s.auditor, post, "transit/keys/"+ring+"/config", control)
		s.mustDo(t, s.keeper, post, "transit/keys/"+ring+"/config", control)
	})

	t.Run("CannotChangeAuditDevices", func(t *testing.T) {
		device := body{"type": "file", "options": map[string]string{"file_path": "discard"}}
		s.wantDenied(t, s.auditor, http.MethodPut, "sys/audit/policy-second", device)
		s.wantRootAllowed(t, http.MethodPut, "sys/audit/policy-second", device)
		s.wantDenied(t, s.auditor, del, "sys/audit/policy-second", nil)
		s.wantRootAllowed(t, del, "sys/audit/policy-second", nil)
	})
}
