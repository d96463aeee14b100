package vaultcheck_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/vaultcheck"
	"signet/signer"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

func TestCorrectSetUp(t *testing.T) {
	s := newSetUp(t)
	s.vault.Rotate("es")
	s.vault.Rotate("es")
	s.vault.Retire("es", 2) // version 1 neither signs nor verifies, and versions 2 and 3 do both
	before := s.keysNow(t)
	s.wantFindings(t)
	if after := s.keysNow(t); !reflect.DeepEqual(before, after) {
		t.Errorf("the check changed keys: from\n%v\nto\n%v", before, after)
	}
	const manyChecks = 40 // fewer would mean that a part of the check was skipped
	if _, passed := s.run(t); passed < manyChecks {
		t.Errorf("only %d checks passed, want %d at least", passed, manyChecks)
	}
	for _, l := range []*login{s.issuer, s.keeper, s.operator} {
		if len(l.derived) > 0 {
			t.Errorf("Vault has derived the secret behind refresh tokens or a kid, at %q", l.derived)
		}
		for _, path := range l.wrote {
			for _, dangerous := range []string{"rotate", "export", "backup", "restore", "import", "policies"} {
				if strings.Contains(path, dangerous) {
					t.Errorf("the check tried %s", path)
				}
			}
		}
	}
}

// TestWithoutSignatures: a missing right must be found although Vault signs nothing.
func TestWithoutSignatures(t *testing.T) {
	s := newSetUp(t)
	s.wantFindings(t)
	if len(s.issuer.signed) != 3 {
		t.Errorf("Vault has signed at %q, want once with each ring", s.issuer.signed)
	}
	s.cfg.WithoutSignatures = true
	s.issuer.signed = nil
	s.wantFindings(t)
	if len(s.issuer.signed) > 0 {
		t.Errorf("Vault has signed at %q", s.issuer.signed)
	}
	s.issuer.fail["transit/sign/es"] = vaultapi.ErrPermissionDenied
	s.wantFindings(t, "fail transit/sign/es: Vault refuses the issuer what it needs")
}

// Each string in want is the beginning of a finding.
func TestFindings(t *testing.T) {
	const twoYears = 2 * 365 * 24 * time.Hour // the longest life of a signing key
	denied := fmt.Errorf("fake: %w", vaultapi.ErrPermissionDenied)
	for name, c := range map[string]struct {
		damage func(*setUp)
		want   []string // nil = no finding
	}{
		"a key is exportable and may be deleted": {
			damage: func(s *setUp) { s.vault.SetFlags("es", vaulttest.KeyFlags{Exportable: true, DeletionAllowed: true}) },
			want: []string{
				"fail transit/keys/es: is exportable, so its private key can leave Vault; Vault cannot undo that: write another key name under rings in signet.yaml, then run `signet vault init --config signet.yaml --narrow-policies`",
				"warn transit/keys/es: may be deleted",
			},
		},
		"the key behind refresh tokens can leave Vault in two ways": {
			damage: func(s *setUp) { s.vault.SetFlags(macKey, vaulttest.KeyFlags{Exportable: true, PlaintextBackup: true}) },
			want: []string{
				"fail transit/keys/signet-refresh: is exportable",
				"fail transit/keys/signet-refresh: allows plaintext backups, so its private key can leave Vault; Vault cannot undo that: write another key name under refresh.mac_key",
			},
		},
		"a key is of another type": {
			damage: func(s *setUp) { s.cfg.Setup.Rings[0].Algorithm = signer.ES512 },
			want:   []string{`fail transit/keys/es: is of type "ecdsa-p256" and the configuration needs "ecdsa-p521"`},
		},
		"a key is missing": {
			damage: func(s *setUp) { s.vault.DeleteKey("es") },
			want:   []string{"fail transit/keys/es: the key does not exist"},
		},
		"a key is derived": {
			damage: func(s *setUp) { s.issuer.extra["transit/keys/ed"] = map[string]any{"derived": true} },
			want:   []string{"fail transit/keys/ed: is derived"},
		},
		"a key was imported, and cannot be rotated": {
			damage: func(s *setUp) {
				s.issuer.extra["transit/keys/ed"] = map[string]any{"imported_key": true, "imported_key_allow_rotation": false}
			},
			want: []string{
				"warn transit/keys/ed: was imported, so its private key has been outside Vault",
				"fail transit/keys/ed: was imported without allow_rotation",
			},
		},
		"a key was imported, and can be rotated": {
			damage: func(s *setUp) {
				s.issuer.extra["transit/keys/ed"] = map[string]any{"imported_key": true, "imported_key_allow_rotation": true}
			},
			want: []string{"warn transit/keys/ed: was imported"},
		},
		"a version is older than two years": {
			damage: func(s *setUp) { s.vault.SetCreationTime("es", 1, s.now.Add(-twoYears-time.Hour)) },
			want:   []string{"warn transit/keys/es: its newest version 1 is 730 days old"},
		},
		"a version is exactly two years old": {
			damage: func(s *setUp) { s.vault.SetCreationTime("es", 1, s.now.Add(-twoYears)) },
		},
		"a ring was rotated and version 1 retired": {
			damage: func(s *setUp) { s.vault.Rotate("es"); s.vault.Retire("es", 2) },
		},
		"an HS256 ring was rotated and version 1 retired": {
			damage: func(s *setUp) { s.vault.Rotate("hs"); s.vault.Retire("hs", 2) },
		},
		// Vault's Date header has whole seconds, so the true difference may be up to a second less than it
		// seems. The check takes the smallest difference that is possible.
		"Vault's clock is 10 s behind": {
			damage: func(s *setUp) { s.vault.Skew(-10 * time.Second) },
			want:   []string{"fail clock: this host is 9s ahead of Vault, clock_skew is 5s"},
		},
		"Vault's clock is 6 s ahead": {
			damage: func(s *setUp) { s.vault.Skew(6 * time.Second) },
			want:   []string{"fail clock: this host is 6s behind Vault"},
		},
		"Vault's clock is ahead by the limit": {
			damage: func(s *setUp) { s.vault.Skew(5 * time.Second) },
		},
		"Vault's answers have no Date": {
			damage: func(s *setUp) { s.vault.OmitDate(true) },
			want:   []string{"unknown clock: Vault's answer has no Date header"},
		},

		// Strict has the fake Vault apply the issuer's policy to requests that sign.
		"the issuer may leave out key_version": {
			damage: func(s *setUp) { s.vault.Strict = false },
			want: []string{
				`fail transit/sign/es: the issuer may sign with whatever version is the latest, which no header can name: Vault lets no key_version, key_version "0", key_version "" through (its policies: signet-issuer)`,
				"fail transit/sign/ed: the issuer may sign", "fail transit/hmac/hs: the issuer may sign", "fail transit/hmac/signet-refresh: the issuer may derive",
			},
		},
		"the issuer may derive from any label": {
			damage: func(s *setUp) { s.issuer.deny = nil },
			want: []string{
				"fail transit/hmac/signet-refresh: the issuer may derive more than the one secret behind refresh tokens: Vault lets another label through",
			},
		},
		"the issuer may not sign": {
			damage: func(s *setUp) { s.issuer.fail["transit/sign/es"] = denied },
			want:   []string{"fail transit/sign/es: Vault refuses the issuer what it needs"},
		},
		"the issuer may not derive constants": {
			damage: func(s *setUp) {
				s.issuer.deny = func(path string, in map[string]any) bool {
					return strings.HasPrefix(path, "transit/hmac/") && in["input"] != nil
				}
			},
			want: []string{
				"fail transit/hmac/hs: Vault refuses the issuer what it needs",
				"fail transit/hmac/signet-refresh: Vault refuses the issuer what it needs",
			},
		},
		"the issuer may not verify HS256": {
			damage: func(s *setUp) { s.issuer.fail["transit/verify/hs"] = denied },
			want:   []string{"fail transit/verify/hs: Vault refuses the issuer what it needs"},
		},
		// A policy refuses requests with 403. So after a 400 the check takes it that the policy allows all of
		// the requests, also those without a key version.
		"Vault answers signing requests with 400": {
			damage: func(s *setUp) { s.issuer.fail["transit/sign/es"] = vaultapi.ErrBadRequest },
			want: []string{
				"fail transit/sign/es: Vault refuses the issuer what it needs (vault refused the request); compare the key with the configuration: `vault read transit/keys/es`",
				"fail transit/sign/es: the issuer may sign with whatever version",
			},
		},
		"the issuer may not read a key": {
			damage: func(s *setUp) { s.issuer.fail["transit/keys/es"] = denied },
			want:   []string{"fail transit/keys/es: the issuer may not read it"},
		},
		"the issuer may not look its token up": {
			damage: func(s *setUp) { delete(s.issuer.stored, "auth/token/lookup-self") },
			want:   []string{"unknown issuer: its token may not look itself up"},
		},
		"the issuer may not ask for its capabilities": {
			damage: func(s *setUp) { s.issuer.fail["sys/capabilities-self"] = denied },
			want:   []string{"unknown issuer: its token may not ask sys/capabilities-self"},
		},
		"the issuer has the policy default": {
			damage: func(s *setUp) { s.issuer.stored["auth/token/lookup-self"]["identity_policies"] = []string{"default"} },
			want:   []string{"warn issuer: its token has the policy default"},
		},
		"the issuer has a root token": {
			damage: func(s *setUp) { s.issuer.stored["auth/token/lookup-self"] = tokenWith("root"); s.vault.Strict = false },
			want:   []string{"fail issuer: its token is a root token"},
		},
		"the issuer's token never expires": {
			damage: func(s *setUp) {
				s.issuer.stored["auth/token/lookup-self"] = map[string]any{"policies": []string{"signet-issuer"}}
			},
			want: []string{"fail issuer: its token never expires"},
		},
		// The last two capabilities do no harm: the issuer may read its policy and its keys.
		"the issuer has rights that it does not need": {
			damage: func(s *setUp) {
				s.issuer.capabilities["transit/keys/es/rotate"] = []string{"update"}
				s.issuer.capabilities["transit/keys/signet-refresh/rotate"] = []string{"create", "update"}
				s.issuer.capabilities["sys/policies/acl/signet-issuer"] = []string{"read"}
				s.issuer.capabilities["transit/keys/ed"] = []string{"list", "read"}
			},
			want: []string{
				"fail issuer: may rotate a key: transit/keys/es/rotate (update), transit/keys/signet-refresh/rotate (create, update) (its policies: signet-issuer); `signet vault init --config signet.yaml --narrow-policies` writes the policy signet-issuer",
			},
		},
		"the issuer may name a hash in the path": {
			damage: func(s *setUp) {
				for _, path := range []string{"sign/es/sha3-224", "sign/es/sha3-256", "hmac/es/sha3-384", "sign/ed/sha3-512"} {
					s.issuer.capabilities["transit/"+path] = []string{"update"}
				}
			},
			want: []string{
				"fail issuer: may sign past the lock of its policy: transit/sign/es/sha3-224 (update), transit/sign/es/sha3-256 (update), transit/hmac/es/sha3-384 (update), transit/sign/ed/sha3-512 (update)",
			},
		},
		"the keeper may sign without a hash": {
			damage: func(s *setUp) { s.keeper.capabilities["transit/sign/es/none"] = []string{"update"} },
			want:   []string{"fail keeper: may sign: transit/sign/es/none (update)"},
		},
		"the issuer may read a backup": {
			damage: func(s *setUp) { s.issuer.capabilities["transit/backup/es"] = []string{"read"} },
			want:   []string{"fail issuer: may back up a key: transit/backup/es (read)"},
		},
		"the issuer has a capability that the check does not know": {
			damage: func(s *setUp) { s.issuer.capabilities["sys/seal"] = []string{"new"} },
			want:   []string{"fail issuer: may seal Vault or read its storage: sys/seal (new)"},
		},

		"there is no keeper": {
			damage: func(s *setUp) { s.cfg.Keeper = nil },
		},
		"the keeper's policy allows every write": {
			damage: func(s *setUp) { s.keeper.deny = nil },
			want: []string{
				"fail transit/sign/es: the keeper may sign",
				"fail transit/sign/ed: the keeper may sign",
				"fail transit/hmac/hs: the keeper may sign",
				"fail transit/keys/es/config: the keeper may open the key: Vault lets allow_plaintext_backup, deletion_allowed, exportable through",
				"fail transit/keys/ed/config",
				"fail transit/keys/hs/config",
			},
		},
		"the keeper may use the key behind refresh tokens": {
			damage: func(s *setUp) { s.keeper.capabilities["transit/hmac/"+macKey] = []string{"update"} },
			want:   []string{"fail keeper: may sign: transit/hmac/signet-refresh (update)"},
		},
		"the keeper may configure the key behind refresh tokens": {
			damage: func(s *setUp) { s.keeper.capabilities["transit/keys/"+macKey+"/config"] = []string{"update"} },
			want:   []string{"fail keeper: may change the key behind refresh tokens"},
		},
		"the keeper may not rotate": {
			damage: func(s *setUp) { delete(s.keeper.capabilities, "transit/keys/es/rotate") },
			want:   []string{"fail transit/keys/es/rotate: the keeper may not write to it"},
		},
		"the keeper may not fence": {
			damage: func(s *setUp) { s.keeper.deny = keeperDeniesAlso("es/config", "min_encryption_version") },
			want: []string{
				"fail transit/keys/es/config: the keeper may not raise min_encryption_version, so it cannot fence a version (its policies: signet-keeper); `signet vault init --config signet.yaml` writes the policy signet-keeper, which allows it",
			},
		},
		"the keeper may neither fence nor retire": {
			damage: func(s *setUp) {
				s.keeper.deny = keeperDeniesAlso("es/config", "min_encryption_version", "min_decryption_version")
			},
			want: []string{
				"fail transit/keys/es/config: the keeper may not raise min_encryption_version, so it cannot fence a version",
				"fail transit/keys/es/config: the keeper may not raise min_decryption_version, so it cannot retire a version",
			},
		},
		"the keeper may not trim": {
			damage: func(s *setUp) { s.keeper.deny = keeperDeniesAlso("hs/trim", "min_available_version") },
			want:   []string{"fail transit/keys/hs/trim: the keeper may not raise min_available_version, so it cannot trim what is retired"},
		},
		"the keeper may not read a key": {
			damage: func(s *setUp) { s.keeper.fail["transit/keys/es"] = denied },
			want:   []string{"fail transit/keys/es: the keeper may not read it"},
		},
		"issuer and keeper have the same token": {
			damage: func(s *setUp) { s.keeper.stored["auth/token/lookup-self"]["accessor"] = "accessor-of-signet-issuer" },
			want:   []string{"fail keeper: is the same identity"},
		},
		// All tokens of a role have the same entity.
		"issuer and keeper have the same role": {
			damage: func(s *setUp) { s.keeper.stored["auth/token/lookup-self"]["entity_id"] = "entity-of-signet-issuer" },
			want:   []string{"fail keeper: is the same identity"},
		},
		"the keeper has a root token": {
			damage: func(s *setUp) { s.keeper.stored["auth/token/lookup-self"] = tokenWith("root"); s.keeper.deny = nil },
			want:   []string{"fail keeper: its token is a root token"},
		},

		"there is no operator's token": {
			damage: func(s *setUp) { s.cfg.Operator = nil },
			want:   []string{"unknown sys/audit: only an operator may read it"},
		},
		"there is no audit device": {
			damage: func(s *setUp) { s.operator.stored["sys/audit"] = map[string]any{} },
			want:   []string{"warn sys/audit: no audit device is enabled"},
		},
		"two audit devices log secrets": {
			damage: func(s *setUp) {
				s.operator.stored["sys/audit"]["b/"] = map[string]any{"options": map[string]any{"log_raw": "TRUE"}}
				s.operator.stored["sys/audit"]["a/"] = map[string]any{"options": map[string]any{"log_raw": "1"}}
			},
			want: []string{"fail sys/audit/a/: log_raw is set", "fail sys/audit/b/: log_raw is set"},
		},
		"the log has the secret behind refresh tokens": {
			damage: func(s *setUp) {
				s.leaveReadable(nil, []string{"hmac", "key_version"})
			},
			want: []string{
				"fail sys/mounts/transit/tune: audit_non_hmac_response_keys has hmac, so Vault's audit log holds the secret behind refresh tokens; `vault write sys/mounts/transit/tune audit_non_hmac_response_keys=key_version`",
			},
		},
		"the log has signatures": {
			damage: func(s *setUp) {
				s.leaveReadable(nil, []string{"batch_results", "a", "signature", "b"})
			},
			want: []string{
				"fail sys/mounts/transit/tune: audit_non_hmac_response_keys has batch_results, signature, so Vault's audit log holds signatures, and with what was signed each is a whole token; `vault write sys/mounts/transit/tune audit_non_hmac_response_keys=a,b`; then keep that log like the tokens",
			},
		},
		"the log has both, and HMACs of requests": {
			damage: func(s *setUp) {
				s.leaveReadable([]string{"input", "hmac"}, []string{"signature", "hmac", "key_version"})
			},
			want: []string{
				"fail sys/mounts/transit/tune: audit_non_hmac_response_keys has hmac, so Vault's audit log holds the secret behind refresh tokens; `vault write sys/mounts/transit/tune audit_non_hmac_response_keys=key_version`; then log everybody out",
				"fail sys/mounts/transit/tune: audit_non_hmac_response_keys has signature, so Vault's audit log holds signatures, and with what was signed each is a whole token; `vault write sys/mounts/transit/tune audit_non_hmac_response_keys=key_version`; then keep",
				"fail sys/mounts/transit/tune: audit_non_hmac_request_keys has hmac, so Vault's audit log holds signatures, and with what was signed each is a whole token; `vault write sys/mounts/transit/tune audit_non_hmac_request_keys=input`; then keep",
			},
		},
		"the log has inputs and key versions, which are no secrets": {
			damage: func(s *setUp) {
				s.leaveReadable([]string{"input", "reference"}, []string{"key_version"})
			},
		},
		"the issuer may not read the settings of the mount": {
			damage: func(s *setUp) { delete(s.issuer.stored, "sys/internal/ui/mounts/transit") },
			want:   []string{"unknown sys/mounts/transit/tune: it could not be read"},
		},
		"only the operator may read the settings of the mount": {
			damage: func(s *setUp) {
				const path = "sys/internal/ui/mounts/transit"
				s.operator.stored[path] = s.issuer.stored[path]
				delete(s.issuer.stored, path)
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSetUp(t)
			c.damage(s)
			s.wantFindings(t, c.want...)
		})
	}
}

// TestRoomForVersions: retired versions, which Vault does not list, count until they are trimmed.
func TestRoomForVersions(t *testing.T) {
	for _, c := range []struct {
		latest, minAvailable int
		want                 []string // the notes, each with its beginning
	}{
		{latest: 849},
		{latest: 850, want: []string{"transit/keys/es: Vault stores 850 versions of it, and with Raft it has room for about 1700"}},
		{latest: 850, minAvailable: 2},
		{latest: 1851, minAvailable: 2, want: []string{"transit/keys/es: Vault stores 1850 versions"}},
	} {
		s := newSetUp(t)
		s.issuer.extra["transit/keys/es"] = map[string]any{
			"latest_version": c.latest, "min_decryption_version": c.latest - 1, "min_available_version": c.minAvailable,
		}
		report, err := vaultcheck.Run(t.Context(), s.cfg)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.EqualFunc(report.Notes, c.want, strings.HasPrefix) {
			t.Errorf("%+v: the notes are %q", c, report.Notes)
		}
	}
}

// TestVaultDoesNotAnswer: an outage says nothing about the set-up, so it must not be a finding.
func TestVaultDoesNotAnswer(t *testing.T) {
	s := newSetUp(t)
	s.vault.Fail(func(_, path string) error {
		if path == "transit/sign/ed" {
			return vaultapi.ErrSealed
		}
		return nil
	})
	report, err := vaultcheck.Run(t.Context(), s.cfg)
	if !errors.Is(err, vaultapi.ErrSealed) || len(report.Findings) != 0 || report.Passed == 0 {
		t.Errorf("error %v, %d checks passed, findings %v; want the error %v, some passed checks and no finding",
			err, report.Passed, report.Findings, vaultapi.ErrSealed)
	}

	s = newSetUp(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := vaultcheck.Run(ctx, s.cfg); err == nil {
		t.Error("the context has ended, and Run returns no error")
	}
}

func TestLoginsRefused(t *testing.T) {
	s := newSetUp(t)
	refused := fmt.Errorf("%w: %w", vaultapi.ErrLoginRejected, &vaultapi.Error{
		Op: "login", Path: "auth/approle/login", Status: 400, Messages: []string{"invalid role or secret ID"},
	})
	for path := range s.issuer.stored {
		s.issuer.fail[path] = refused
	}
	s.wantFindings(t, "fail issuer: Vault refuses the login of vault.auth", "unknown sys/mounts/transit/tune: it could not be read")

	s.keeper.fail["auth/token/lookup-self"] = refused
	s.operator.fail["sys/audit"] = refused
	s.wantFindings(t, "fail issuer: Vault refuses the login", "fail keeper: Vault refuses the login of keeper.vault.auth",
		"unknown sys/mounts/transit/tune: it could not be read", "unknown sys/audit: Vault refuses the operator's token")

	s.issuer.fail["auth/token/lookup-self"] = vaultapi.ErrLogin // Vault did not answer the login
	if _, err := vaultcheck.Run(t.Context(), s.cfg); !errors.Is(err, vaultapi.ErrLogin) {
		t.Errorf("an outage at login: %v", err)
	}
}

// Go iterates over maps in random order, so a loop over a map would show in one of ten runs.
func TestOneOrder(t *testing.T) {
	var first []string
	for range 10 {
		s := newSetUp(t)
		s.vault.Strict = false
		s.issuer.deny = nil
		s.keeper.deny = nil
		s.vault.SetFlags("es", vaulttest.KeyFlags{Exportable: true, PlaintextBackup: true, DeletionAllowed: true})
		got, _ := s.run(t)
		if first == nil {
			first = got
		}
		if len(got) < 10 || !slices.Equal(first, got) {
			t.Fatalf("findings %v\nand in another run\n%v", first, got)
		}
	}
}

func TestProbeIsNoToken(t *testing.T) {
	if strings.Contains(vaultcheck.ProbeText, ".") || !strings.Contains(vaultcheck.ProbeText, " ") {
		t.Errorf("%q could be a signing input", vaultcheck.ProbeText)
	}

	got := map[signer.Algorithm]string{}
	for _, alg := range []signer.Algorithm{signer.ES256, signer.EdDSA, signer.HS256} {
		got[alg] = vaultcheck.ProbeInput(alg)
	}
	const text = "c2lnbmV0IHZhdWx0IGNoZWNrOiBuZXZlciBhIHRva2Vu"   // ProbeText in base64
	const digest = "EVvEcxzSRLvLwxpIdUdW16HfANw4ndzFwB7XcWvj7RU=" // its SHA-256
	want := map[signer.Algorithm]string{signer.ES256: digest, signer.EdDSA: text, signer.HS256: text}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the inputs are %v, want %v", got, want)
	}
}
