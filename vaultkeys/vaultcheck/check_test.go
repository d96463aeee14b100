package vaultcheck_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/internal/finding"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultcheck"
	"signet/vaultkeys/vaulttest"
)

func TestCorrectSetup(t *testing.T) {
	f := newFixture(t)
	f.vault.Rotate("es")
	f.vault.Rotate("es")
	f.vault.Retire("es", 2) // versions 2 and 3 remain live
	before := f.readKeys(t)
	f.wantFindings(t)
	expect.Equal(t, "keys after the check", f.readKeys(t), before)
	const minChecks = 40 // fewer would mean that checks were skipped
	if _, passed := f.run(t); passed < minChecks {
		t.Errorf("got %d passed checks, want at least %d", passed, minChecks)
	}
	for _, conn := range []*fakeConn{f.issuer, f.keeper, f.operator} {
		if len(conn.derivedPaths) > 0 {
			t.Errorf("the check made Vault derive the refresh token secret or a kid at %q", conn.derivedPaths)
		}
		for _, path := range conn.writePaths {
			for _, dangerous := range []string{"rotate", "export", "backup", "restore", "import", "policies"} {
				if strings.Contains(path, dangerous) {
					t.Errorf("the check sent a write request to the dangerous path %s", path)
				}
			}
		}
	}
}

// With WithoutSignatures set, the check must not create any signatures, but must still
// detect a missing permission to sign.
func TestWithoutSignatures(t *testing.T) {
	f := newFixture(t)
	f.wantFindings(t)
	if len(f.issuer.signedPaths) != 3 {
		t.Errorf("got signatures from the paths %q, want one per ring", f.issuer.signedPaths)
	}
	f.cfg.WithoutSignatures = true
	f.issuer.signedPaths = nil
	f.wantFindings(t)
	if len(f.issuer.signedPaths) > 0 {
		t.Errorf("got signatures from the paths %q, want none", f.issuer.signedPaths)
	}
	f.issuer.fail["transit/sign/es"] = vaultapi.ErrPermissionDenied
	f.wantFindings(t, "fail transit/sign/es: Vault rejected a request that the issuer's Vault token must be able to make")
}

func TestFindings(t *testing.T) {
	const revokeFirst = "this cannot be changed on an existing key: if the key has been in use, revoke and replace it as in docs/incidents/signing-keys.md#replace-an-exported-key; otherwise, "
	const twoYears = 2 * 365 * 24 * time.Hour // maximum signing key lifetime
	deniedErr := fmt.Errorf("fake: %w", vaultapi.ErrPermissionDenied)
	for name, c := range map[string]struct {
		mutate func(*fixture)
		want   []string // prefixes of the expected findings
	}{
		"exportable and deletable key": {
			mutate: func(f *fixture) { f.vault.SetFlags("es", vaulttest.KeyFlags{Exportable: true, DeletionAllowed: true}) },
			want: []string{
				"fail transit/keys/es: is exportable, so its private key can leave Vault; " + revokeFirst + "set a different key name under rings in signet.yaml, then run `signet vault init --config signet.yaml --narrow-policies`",
				"warn transit/keys/es: can be deleted",
			},
		},
		"MAC key allows export and backup": {
			mutate: func(f *fixture) {
				f.vault.SetFlags(macKey, vaulttest.KeyFlags{Exportable: true, PlaintextBackup: true})
			},
			want: []string{
				"fail transit/keys/signet-refresh: is exportable",
				"fail transit/keys/signet-refresh: allows plaintext backups, so its private key can leave Vault; " + revokeFirst + "set a different key name under refresh.mac_key",
			},
		},
		"batch tokens": {
			mutate: func(f *fixture) {
				f.issuer.responses["auth/token/lookup-self"]["type"] = "batch"
				f.keeper.responses["auth/token/lookup-self"]["type"] = "batch"
			},
			want: []string{"warn issuer: has a batch token", "warn keeper: has a batch token"},
		},
		"wrong key type": {
			mutate: func(f *fixture) { f.cfg.Spec.Rings[0].Algorithm = signer.ES512 },
			want:   []string{`fail transit/keys/es: has type "ecdsa-p256", but the configuration requires "ecdsa-p521"`},
		},
		"missing key": {
			mutate: func(f *fixture) { f.vault.DeleteKey("es") },
			want:   []string{"fail transit/keys/es: the key does not exist"},
		},
		"missing mount": {
			mutate: func(f *fixture) { f.issuer.fail["transit/keys/es"] = vaultapi.ErrNotMounted },
			want: []string{
				"fail transit/keys/es: the key does not exist, or the transit engine is not mounted at this path; if the engine was moved, first set vault.transit_mount to its new path; `signet vault init",
			},
		},
		"derived key": {
			mutate: func(f *fixture) { f.issuer.extra["transit/keys/ed"] = map[string]any{"derived": true} },
			want:   []string{"fail transit/keys/ed: uses key derivation"},
		},
		"imported key without allow_rotation": {
			mutate: func(f *fixture) {
				f.issuer.extra["transit/keys/ed"] = map[string]any{"imported_key": true, "imported_key_allow_rotation": false}
			},
			want: []string{
				"warn transit/keys/ed: was imported, so its private key has been outside Vault",
				"fail transit/keys/ed: was imported without allow_rotation",
			},
		},
		"imported key with allow_rotation": {
			mutate: func(f *fixture) {
				f.issuer.extra["transit/keys/ed"] = map[string]any{"imported_key": true, "imported_key_allow_rotation": true}
			},
			want: []string{"warn transit/keys/ed: was imported"},
		},
		"version older than two years": {
			mutate: func(f *fixture) { f.vault.SetCreationTime("es", 1, f.now.Add(-twoYears-time.Hour)) },
			want:   []string{"warn transit/keys/es: its latest version (1) is 730 days old"},
		},
		"version exactly two years old": {
			mutate: func(f *fixture) { f.vault.SetCreationTime("es", 1, f.now.Add(-twoYears)) },
		},
		"rotated ring with version 1 retired": {
			mutate: func(f *fixture) { f.vault.Rotate("es"); f.vault.Retire("es", 2) },
		},
		"rotated HS256 ring with version 1 retired": {
			mutate: func(f *fixture) { f.vault.Rotate("hs"); f.vault.Retire("hs", 2) },
		},
		// The Date header has a resolution of one second, so the check reports the smallest
		// offset consistent with the header.
		"Vault's clock is 10 s behind": {
			mutate: func(f *fixture) { f.vault.Skew(-10 * time.Second) },
			want:   []string{"fail clock: this host's clock is 9s ahead of Vault's, which exceeds clock_skew (5s)"},
		},
		"Vault's clock is 6 s ahead": {
			mutate: func(f *fixture) { f.vault.Skew(6 * time.Second) },
			want:   []string{"fail clock: this host's clock is 6s behind Vault's"},
		},
		"Vault's clock is ahead by exactly clock_skew": {
			mutate: func(f *fixture) { f.vault.Skew(5 * time.Second) },
		},
		"no Date header": {
			mutate: func(f *fixture) { f.vault.OmitDate(true) },
			want:   []string{"unknown clock: Vault's response has no Date header"},
		},

		// Clearing Strict stops the fake from enforcing the issuer's policy on signing
		// requests.
		"issuer can omit key_version": {
			mutate: func(f *fixture) { f.vault.Strict = false },
			want: []string{
				`fail transit/sign/es: the issuer's Vault token can sign without pinning a key version, so the kid could be wrong: its policy allows requests with no key_version, key_version "0", key_version "" (its policies: signet-issuer)`,
				"fail transit/sign/ed: the issuer's Vault token can sign", "fail transit/hmac/hs: the issuer's Vault token can sign", "fail transit/hmac/signet-refresh: the issuer's Vault token can derive",
			},
		},
		"issuer can derive from any label": {
			mutate: func(f *fixture) { f.issuer.deny = nil },
			want: []string{
				"fail transit/hmac/signet-refresh: the issuer's Vault token can derive values other than the refresh token secret, or derive that secret without pinning a key version: its policy allows requests with a different label",
			},
		},
		"issuer cannot sign": {
			mutate: func(f *fixture) { f.issuer.fail["transit/sign/es"] = deniedErr },
			want:   []string{"fail transit/sign/es: Vault rejected a request that the issuer's Vault token must be able to make"},
		},
		"issuer cannot derive values with HMAC": {
			mutate: func(f *fixture) {
				f.issuer.deny = func(path string, in map[string]any) bool {
					return strings.HasPrefix(path, "transit/hmac/") && in["input"] != nil
				}
			},
			want: []string{
				"fail transit/hmac/hs: Vault rejected a request that the issuer's Vault token must be able to make",
				"fail transit/hmac/signet-refresh: Vault rejected a request that the issuer's Vault token must be able to make",
			},
		},
		"issuer cannot verify HS256": {
			mutate: func(f *fixture) { f.issuer.fail["transit/verify/hs"] = deniedErr },
			want:   []string{"fail transit/verify/hs: Vault rejected a request that the issuer's Vault token must be able to make"},
		},
		// Only a 403 indicates a policy denial. A 400 therefore means that the policy
		// allowed the request, even if the request had no key version.
		"signing requests fail with a 400": {
			mutate: func(f *fixture) { f.issuer.fail["transit/sign/es"] = vaultapi.ErrBadRequest },
			want: []string{
				"fail transit/sign/es: Vault rejected a request that the issuer's Vault token must be able to make (" + vaultapi.ErrBadRequest.Error() + "); compare the key with the configuration: `vault read transit/keys/es`",
				"fail transit/sign/es: the issuer's Vault token can sign without pinning",
			},
		},
		"issuer cannot read a key": {
			mutate: func(f *fixture) { f.issuer.fail["transit/keys/es"] = deniedErr },
			want:   []string{"fail transit/keys/es: the issuer's Vault token cannot read this key"},
		},
		"issuer cannot look up its token": {
			mutate: func(f *fixture) { delete(f.issuer.responses, "auth/token/lookup-self") },
			want:   []string{"unknown issuer: its token cannot look itself up"},
		},
		"issuer cannot query its capabilities": {
			mutate: func(f *fixture) { f.issuer.fail["sys/capabilities-self"] = deniedErr },
			want:   []string{"unknown issuer: its token cannot query sys/capabilities-self"},
		},
		"issuer has the default policy": {
			mutate: func(f *fixture) {
				f.issuer.responses["auth/token/lookup-self"]["identity_policies"] = []string{"default"}
			},
			want: []string{"warn issuer: its token has the default policy"},
		},
		"issuer has a root token": {
			mutate: func(f *fixture) {
				f.issuer.responses["auth/token/lookup-self"] = tokenWith("root")
				f.vault.Strict = false
			},
			want: []string{"fail issuer: uses a root token"},
		},
		"issuer's token never expires": {
			mutate: func(f *fixture) {
				f.issuer.responses["auth/token/lookup-self"] = map[string]any{"policies": []string{"signet-issuer"}}
			},
			want: []string{"fail issuer: its token never expires"},
		},
		// The last two capabilities are harmless, because the issuer is allowed to read its
		// own policy and its keys.
		"issuer has excess permissions": {
			mutate: func(f *fixture) {
				f.issuer.capabilities["transit/keys/es/rotate"] = []string{"update"}
				f.issuer.capabilities["transit/keys/signet-refresh/rotate"] = []string{"create", "update"}
				f.issuer.capabilities["sys/policies/acl/signet-issuer"] = []string{"read"}
				f.issuer.capabilities["transit/keys/ed"] = []string{"list", "read"}
			},
			want: []string{
				"fail issuer: can rotate a key: transit/keys/es/rotate (update), transit/keys/signet-refresh/rotate (create, update) (its policies: signet-issuer); `signet vault init --config signet.yaml --narrow-policies` rewrites the policy signet-issuer",
			},
		},
		"issuer can select a hash algorithm in the path": {
			mutate: func(f *fixture) {
				for _, path := range []string{"sign/es/sha3-224", "sign/es/sha3-256", "hmac/es/sha3-384", "sign/ed/sha3-512"} {
					f.issuer.capabilities["transit/"+path] = []string{"update"}
				}
			},
			want: []string{
				"fail issuer: can bypass its policy's signing restrictions: transit/sign/es/sha3-224 (update), transit/sign/es/sha3-256 (update), transit/hmac/es/sha3-384 (update), transit/sign/ed/sha3-512 (update)",
			},
		},
		"keeper can sign with hash algorithm none": {
			mutate: func(f *fixture) { f.keeper.capabilities["transit/sign/es/none"] = []string{"update"} },
			want:   []string{"fail keeper: can sign: transit/sign/es/none (update)"},
		},
		"issuer can read a backup": {
			mutate: func(f *fixture) { f.issuer.capabilities["transit/backup/es"] = []string{"read"} },
			want:   []string{"fail issuer: can back up a key: transit/backup/es (read)"},
		},
		"issuer has an unknown capability": {
			mutate: func(f *fixture) { f.issuer.capabilities["sys/seal"] = []string{"new"} },
			want:   []string{"fail issuer: can seal Vault or read its storage: sys/seal (new)"},
		},

		"no keeper": {
			mutate: func(f *fixture) { f.cfg.Keeper = nil },
		},
		"keeper's policy allows every write": {
			mutate: func(f *fixture) { f.keeper.deny = nil },
			want: []string{
				"fail transit/sign/es: the keeper's Vault token can sign",
				"fail transit/sign/ed: the keeper's Vault token can sign",
				"fail transit/hmac/hs: the keeper's Vault token can sign",
				"fail transit/keys/es/config: the keeper's Vault token can make the key exportable or deletable: its policy allows requests with allow_plaintext_backup, deletion_allowed, exportable",
				"fail transit/keys/ed/config",
				"fail transit/keys/hs/config",
			},
		},
		"keeper can use the MAC key": {
			mutate: func(f *fixture) { f.keeper.capabilities["transit/hmac/"+macKey] = []string{"update"} },
			want:   []string{"fail keeper: can sign: transit/hmac/signet-refresh (update)"},
		},
		"keeper can configure the MAC key": {
			mutate: func(f *fixture) { f.keeper.capabilities["transit/keys/"+macKey+"/config"] = []string{"update"} },
			want:   []string{"fail keeper: can change the refresh token MAC key"},
		},
		"keeper cannot rotate": {
			mutate: func(f *fixture) { delete(f.keeper.capabilities, "transit/keys/es/rotate") },
			want:   []string{"fail transit/keys/es/rotate: the keeper's Vault token cannot write to this path"},
		},
		"keeper cannot deactivate": {
			mutate: func(f *fixture) { f.keeper.deny = keeperDeniesAlso("es/config", "min_encryption_version") },
			want: []string{
				"fail transit/keys/es/config: the keeper cannot raise min_encryption_version, so it cannot deactivate a version (its policies: signet-keeper); `signet vault init --config signet.yaml` writes the policy signet-keeper, which grants the missing permission",
			},
		},
		"keeper cannot deactivate or retire": {
			mutate: func(f *fixture) {
				f.keeper.deny = keeperDeniesAlso("es/config", "min_encryption_version", "min_decryption_version")
			},
			want: []string{
				"fail transit/keys/es/config: the keeper cannot raise min_encryption_version, so it cannot deactivate a version",
				"fail transit/keys/es/config: the keeper cannot raise min_decryption_version, so it cannot retire a version",
			},
		},
		"keeper cannot trim": {
			mutate: func(f *fixture) { f.keeper.deny = keeperDeniesAlso("hs/trim", "min_available_version") },
			want:   []string{"fail transit/keys/hs/trim: the keeper cannot raise min_available_version, so it cannot trim retired versions"},
		},
		"keeper cannot read a key": {
			mutate: func(f *fixture) { f.keeper.fail["transit/keys/es"] = deniedErr },
			want:   []string{"fail transit/keys/es: the keeper's Vault token cannot read this key"},
		},
		"issuer and keeper have the same token": {
			mutate: func(f *fixture) {
				f.keeper.responses["auth/token/lookup-self"]["accessor"] = "accessor-of-signet-issuer"
			},
			want: []string{"fail keeper: uses the same Vault identity"},
		},
		// All tokens from the same role share one entity.
		"issuer and keeper have the same role": {
			mutate: func(f *fixture) {
				f.keeper.responses["auth/token/lookup-self"]["entity_id"] = "entity-of-signet-issuer"
			},
			want: []string{"fail keeper: uses the same Vault identity"},
		},
		"keeper has a root token": {
			mutate: func(f *fixture) {
				f.keeper.responses["auth/token/lookup-self"] = tokenWith("root")
				f.keeper.deny = nil
			},
			want: []string{"fail keeper: uses a root token"},
		},

		"no operator token": {
			mutate: func(f *fixture) { f.cfg.Operator = nil },
			want:   []string{"unknown sys/audit: no operator token is available"},
		},
		"no audit device": {
			mutate: func(f *fixture) { f.operator.responses["sys/audit"] = map[string]any{} },
			want:   []string{"warn sys/audit: no audit device is enabled"},
		},
		"two audit devices log secrets": {
			mutate: func(f *fixture) {
				f.operator.responses["sys/audit"]["b/"] = map[string]any{"options": map[string]any{"log_raw": "TRUE"}}
				f.operator.responses["sys/audit"]["a/"] = map[string]any{"options": map[string]any{"log_raw": "1"}}
			},
			want: []string{"fail sys/audit/a/: log_raw is set", "fail sys/audit/b/: log_raw is set"},
		},
		"log exposes the refresh token secret": {
			mutate: func(f *fixture) {
				f.logUnhashed(nil, []string{"hmac", "key_version"})
			},
			want: []string{
				"fail sys/mounts/transit/tune: audit_non_hmac_response_keys includes hmac, so Vault's audit log contains the refresh token secret; run `vault write sys/mounts/transit/tune audit_non_hmac_response_keys=key_version`",
			},
		},
		"log exposes signatures": {
			mutate: func(f *fixture) {
				f.logUnhashed(nil, []string{"batch_results", "a", "signature", "b"})
			},
			want: []string{
				"fail sys/mounts/transit/tune: audit_non_hmac_response_keys includes batch_results, signature, so Vault's audit log contains signatures, from which tokens can be reassembled; run `vault write sys/mounts/transit/tune audit_non_hmac_response_keys=a,b`, then treat the log as a secret",
			},
		},
		"log exposes the secret, signatures and request HMACs": {
			mutate: func(f *fixture) {
				f.logUnhashed([]string{"input", "hmac"}, []string{"signature", "hmac", "key_version"})
			},
			want: []string{
				"fail sys/mounts/transit/tune: audit_non_hmac_response_keys includes hmac, so Vault's audit log contains the refresh token secret; run `vault write sys/mounts/transit/tune audit_non_hmac_response_keys=key_version`, then log out all users",
				"fail sys/mounts/transit/tune: audit_non_hmac_response_keys includes signature, so Vault's audit log contains signatures, from which tokens can be reassembled; run `vault write sys/mounts/transit/tune audit_non_hmac_response_keys=key_version`, then treat the log as a secret",
				"fail sys/mounts/transit/tune: audit_non_hmac_request_keys includes hmac, so Vault's audit log contains signatures, from which tokens can be reassembled; run `vault write sys/mounts/transit/tune audit_non_hmac_request_keys=input`, then treat the log as a secret",
			},
		},
		"log exposes only inputs and key versions": {
			mutate: func(f *fixture) {
				f.logUnhashed([]string{"input", "reference"}, []string{"key_version"})
			},
		},
		"issuer cannot read the mount settings": {
			mutate: func(f *fixture) { delete(f.issuer.responses, "sys/internal/ui/mounts/transit") },
			want:   []string{"unknown sys/mounts/transit/tune: cannot be read"},
		},
		"only the operator can read the mount settings": {
			mutate: func(f *fixture) {
				const path = "sys/internal/ui/mounts/transit"
				f.operator.responses[path] = f.issuer.responses[path]
				delete(f.issuer.responses, path)
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			c.mutate(f)
			f.wantFindings(t, c.want...)
		})
	}
}

// Vault does not list retired versions, but they count toward the storage limit until they
// are trimmed.
func TestVersionCapacity(t *testing.T) {
	for _, c := range []struct {
		latest, minAvailable int
		want                 []string // prefixes of the expected notes
	}{
		{latest: 849},
		{latest: 850, want: []string{"transit/keys/es: Vault stores 850 versions of this key, and Raft storage can hold about 1700"}},
		{latest: 850, minAvailable: 2},
		{latest: 1851, minAvailable: 2, want: []string{"transit/keys/es: Vault stores 1850 versions"}},
	} {
		f := newFixture(t)
		f.issuer.extra["transit/keys/es"] = map[string]any{
			"latest_version": c.latest, "min_decryption_version": c.latest - 1, "min_available_version": c.minAvailable,
		}
		report, err := vaultcheck.Run(t.Context(), f.cfg)
		if err != nil {
			t.Fatal(err)
		}
		startsWith := func(n finding.Note, prefix string) bool { return strings.HasPrefix(n.Text, prefix) }
		if !slices.EqualFunc(report.Notes, c.want, startsWith) {
			t.Errorf("%+v: unexpected notes %q", c, report.Notes)
		}
	}
}

// An outage does not indicate a problem with the setup, so Run must report it as an error
// rather than as a finding.
func TestVaultUnavailable(t *testing.T) {
	f := newFixture(t)
	f.vault.Fail(func(_, path string) error {
		if path == "transit/sign/ed" {
			return vaultapi.ErrSealed
		}
		return nil
	})
	report, err := vaultcheck.Run(t.Context(), f.cfg)
	if !errors.Is(err, vaultapi.ErrSealed) {
		t.Errorf("got %v, want ErrSealed", err)
	}
	if len(report.Findings) != 0 {
		t.Errorf("got findings %v, want none", report.Findings)
	}
	if report.Passed == 0 {
		t.Error("no check passed before Vault was sealed")
	}

	f = newFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := vaultcheck.Run(ctx, f.cfg); err == nil {
		t.Error("got no error for a canceled context")
	}
}

func TestLoginsRejected(t *testing.T) {
	f := newFixture(t)
	rejectedErr := fmt.Errorf("%w: %w", vaultapi.ErrLoginRejected, &vaultapi.Error{
		Op: "login", Path: "auth/approle/login", Status: 400, Messages: []string{"invalid role or secret ID"},
	})
	for path := range f.issuer.responses {
		f.issuer.fail[path] = rejectedErr
	}
	f.wantFindings(t, "fail issuer: Vault rejected the credentials under vault.auth", "unknown sys/mounts/transit/tune: cannot be read")

	f.keeper.fail["auth/token/lookup-self"] = rejectedErr
	f.operator.fail["sys/audit"] = rejectedErr
	f.wantFindings(t, "fail issuer: Vault rejected the credentials", "fail keeper: Vault rejected the credentials under keeper.vault.auth",
		"unknown sys/mounts/transit/tune: cannot be read", "unknown sys/audit: Vault rejected the operator's token")

	f.issuer.fail["auth/token/lookup-self"] = vaultapi.ErrLogin // an outage, not a rejection
	if _, err := vaultcheck.Run(t.Context(), f.cfg); !errors.Is(err, vaultapi.ErrLogin) {
		t.Errorf("outage at login: got %v, want ErrLogin", err)
	}
}

func TestRejectedLoginGivesAdviceOnce(t *testing.T) {
	f := newFixture(t)
	f.cfg.IssuerTokenFile = true
	f.issuer.fail["auth/token/lookup-self"] = fmt.Errorf("%w: %w", vaultapi.ErrLoginRejected, &vaultapi.Error{
		Messages: []string{"invalid token"}, Remedy: vaultapi.TokenFileRemedy,
	})

	report, err := vaultcheck.Run(t.Context(), f.cfg)
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "times advised", strings.Count(fmt.Sprint(report), vaultapi.TokenFileRemedy), 1)
}

// The test runs the check repeatedly to expose any dependence on map iteration order.
func TestFindingsOrderIsStable(t *testing.T) {
	var first []string
	for range 10 {
		f := newFixture(t)
		f.vault.Strict = false
		f.issuer.deny = nil
		f.keeper.deny = nil
		f.vault.SetFlags("es", vaulttest.KeyFlags{Exportable: true, PlaintextBackup: true, DeletionAllowed: true})
		got, _ := f.run(t)
		if first == nil {
			first = got
		}
		if len(got) < 10 || !slices.Equal(first, got) {
			t.Fatalf("want at least 10 findings, in a stable order; first run:\n%v\nthis run:\n%v", first, got)
		}
	}
}

func TestProbeIsNotASigningInput(t *testing.T) {
	if strings.Contains(vaultcheck.ProbeText, ".") || !strings.Contains(vaultcheck.ProbeText, " ") {
		t.Errorf("ProbeText %q could be a valid JWS signing input", vaultcheck.ProbeText)
	}

	got := map[signer.Algorithm]string{}
	for _, alg := range []signer.Algorithm{signer.ES256, signer.EdDSA, signer.HS256} {
		got[alg] = vaultcheck.ProbeInput(alg)
	}
	const text = "c2lnbmV0IHZhdWx0IGNoZWNrOiBuZXZlciBhIHRva2Vu"   // ProbeText in base64
	const digest = "EVvEcxzSRLvLwxpIdUdW16HfANw4ndzFwB7XcWvj7RU=" // base64-encoded SHA-256 of ProbeText
	want := map[signer.Algorithm]string{signer.ES256: digest, signer.EdDSA: text, signer.HS256: text}
	expect.Equal(t, "inputs", got, want)
}

// AppRole files do not help an identity whose token another program writes.
func TestTokenFileRemedies(t *testing.T) {
	const lookup = "auth/token/lookup-self"
	for name, c := range map[string]struct {
		mutate func(f *fixture, conn *fakeConn)
		want   string
	}{
		"revoked":            {func(_ *fixture, conn *fakeConn) { conn.fail[lookup] = vaultapi.ErrLoginRejected }, vaultapi.TokenFileRemedy},
		"revoked on OpenBao": {func(_ *fixture, conn *fakeConn) { conn.fail[lookup] = vaultapi.ErrPermissionDenied }, vaultapi.TokenFileRemedy},
		"root token":         {func(_ *fixture, conn *fakeConn) { conn.responses[lookup] = tokenWith("root") }, "log in with a role with only"},
		"batch token":        {func(_ *fixture, conn *fakeConn) { conn.responses[lookup]["type"] = "batch" }, "delete the token's entity"},
		"never expires": {func(_ *fixture, conn *fakeConn) {
			conn.responses[lookup]["ttl"], conn.responses[lookup]["expire_time"] = 0, nil
		}, "log in with a role whose tokens"},
		"used up": {func(f *fixture, conn *fakeConn) {
			again := &f.cfg.ConnectIssuer
			if conn == f.keeper {
				again = &f.cfg.ConnectKeeper
			}
			*again = func() (transit.ReadWriter, error) { //nolint:unparam // Config fixes the signature
				return &fakeConn{fail: map[string]error{lookup: vaultapi.ErrLoginRejected}}, nil
			}
		}, "token_num_uses=0"},
	} {
		for _, keeper := range []bool{false, true} {
			for _, tokenFile := range []bool{true, false} { // if false, only the other identity has one
				f := newFixture(t)
				f.cfg.KeeperTokenFile, f.cfg.IssuerTokenFile = keeper == tokenFile, keeper != tokenFile
				conn := f.issuer
				if keeper {
					conn = f.keeper
				}
				c.mutate(f, conn)
				findings, _ := f.run(t)
				got := strings.Join(findings, "\n")
				appRole := strings.Contains(got, "credentials-dir") || strings.Contains(got, "secret-id") || strings.Contains(got, "secret_id")
				if strings.Contains(got, c.want) != tokenFile || tokenFile && appRole {
					t.Errorf("%s, keeper = %t, token file = %t: got\n%s", name, keeper, tokenFile, got)
				}
			}
		}
	}

	f := newFixture(t)
	f.cfg.KeeperTokenFile = true
	f.keeper.responses[lookup] = f.issuer.responses[lookup]
	f.wantFindings(t, "fail keeper: uses the same Vault identity as the issuer, so anyone who can sign can also rotate and retire keys; have the program that writes keeper.vault.auth.token_file log in with a separate role")
}

// A held probe must neither pass as allowed nor be followed by more requests for approval.
func TestHeldProbeEndsCheck(t *testing.T) {
	f := newFixture(t)
	f.keeper.fail = map[string]error{"transit/keys/" + f.cfg.Spec.Rings[0].Name + "/config": vaultapi.ErrNeedsApproval}
	if _, err := vaultcheck.Run(t.Context(), f.cfg); !errors.Is(err, vaultapi.ErrNeedsApproval) {
		t.Errorf("got %v, want ErrNeedsApproval", err)
	}
}
