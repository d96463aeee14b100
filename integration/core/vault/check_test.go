package vault_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
)

// A fault is a misconfiguration that `signet vault check` must detect.
//
// In this file, "the issuer" is the signet-issuer Vault role. Vault paths are abbreviated:
// M is the transit mount, R a ring's signing key, and K the refresh token MAC key.
// checkFixture.path expands them.
type fault struct {
	name string
	// inject introduces the fault into a clean setup.
	inject func(t *testing.T, c *checkFixture)
	// finding is a prefix of the line that the check must print.
	finding string
	// repair follows the finding's advice. If repair is nil, the test runs the commands
	// quoted in the finding.
	repair func(t *testing.T, c *checkFixture, finding string)
	// harmless, if set, reports whether the injected change to the issuer's policy grants
	// nothing on this server. The check must then report nothing.
	harmless func(t *testing.T, c *checkFixture) bool
}

// TestVaultCheck injects one fault at a time. `signet vault check` must report each fault,
// and must pass again once its advice has been followed.
//
// These faults need a real Vault, to show that Vault interprets policies, roles and
// settings as the check expects. Package vaultcheck tests the remaining faults against a
// fake.
func TestVaultCheck(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // the faults would affect other users of a shared Vault
	// Each case repairs its fault, so the setup is recreated only after a failure. That takes
	// a new server, because the fault may be in a role, a policy or an audit device.
	var c *checkFixture
	for i, f := range slices.Concat(keyFaults(), policyFaults(), credentialFaults(), auditFaults()) {
		if c == nil {
			vault := harness.NewVault(t)
			enableAuditDevice(t, vault)
			c = newCheckFixture(t, vault, "check"+strconv.Itoa(i))
			c.wantNoFindings(t)
		}

		passed := t.Run(f.name, func(t *testing.T) {
			policy := c.readPolicy(t, "signet-issuer")
			f.inject(t, c)
			if f.harmless != nil && f.harmless(t, c) {
				c.wantNoFindings(t)
				c.writePolicy(t, "signet-issuer", policy)
				return
			}

			finding := c.wantFinding(t, c.path(f.finding))
			if f.repair != nil {
				f.repair(t, c, finding)
			} else {
				c.runSuggestedCommands(t, finding)
			}
			c.wantNoFindings(t)
		})

		if !passed {
			c = nil
		}
	}
}

// enableAuditDevice enables an audit device that writes to standard output, which works in a
// container too. The check prints a warning unless a device keeps a log.
func enableAuditDevice(t *testing.T, vault *harness.Vault) {
	t.Helper()
	vault.Must(t, http.MethodPut, "sys/audit/file", map[string]any{"type": "file", "options": map[string]string{"file_path": "stdout"}})
}

// TestVaultCheckIsReadOnly compares all keys before and after a check. The check sends
// probes to learn whether the keeper may raise a key's minimum versions, and whether the
// issuer may compute HMACs of the key derivation labels. Each probe is a request for the
// nonexistent version 999999999, which Vault must reject with status 400 without changing
// anything.
func TestVaultCheckIsReadOnly(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // enables an audit device
	vault := harness.NewVault(t)
	enableAuditDevice(t, vault)
	c := newCheckFixture(t, vault, "unchanged")
	for range 2 {
		c.write(t, "M/keys/R/rotate", nil)
	}

	// Vault rejects any min_available_version until the other two minimums are set. Set
	// them so that the nonexistent version is the only reason to reject the probe.
	c.write(t, "M/keys/R/config", map[string]any{"min_decryption_version": "2", "min_encryption_version": "2"})
	hs256Key := "M/keys/" + c.hs256Ring

	readKeys := func() (all []map[string]any) {
		for _, path := range []string{"M/keys/R", hs256Key, "M/keys/K"} {
			all = append(all, vault.Must(t, http.MethodGet, c.path(path), nil))
		}
		return all
	}

	before := readKeys()
	c.wantNoFindings(t) // runs the check

	// The check does not print Vault's responses, so repeat its probes to see the status
	// codes.
	for _, path := range []string{"M/keys/R", hs256Key} {
		for field, endpoint := range map[string]string{
			"min_encryption_version": "/config", "min_decryption_version": "/config", "min_available_version": "/trim",
		} {
			status, resp := vault.Do(t, vault.RootToken, http.MethodPost, c.path(path)+endpoint, map[string]any{field: "999999999"})
			if status != http.StatusBadRequest {
				t.Errorf("%s of %s: status %d, want 400: %v", field, c.path(path), status, resp)
			}
		}
	}

	for path, label := range map[string]string{"M/hmac/" + c.hs256Ring: vaultkeys.KIDLabel, "M/hmac/K": mackeys.Label} {
		status, resp := vault.Do(t, vault.RootToken, http.MethodPost, c.path(path), map[string]any{"key_version": "999999999", "input": []byte(label)})
		if status != http.StatusBadRequest {
			t.Errorf("HMAC of %q: status %d, want 400: %v", label, status, resp)
		}
	}

	expect.Equal(t, "keys after the check", readKeys(), before)
}

// useAnotherKey repairs an irreversible fault, such as an exportable key, by following the
// check's advice. It configures a new key name and runs the command that creates the key.
func useAnotherKey(t *testing.T, c *checkFixture, finding string) {
	t.Helper()
	if !strings.Contains(finding, "set a different key name under rings") {
		t.Errorf("the finding does not suggest a different key name: %s", finding)
	}
	c.ring += "-2"
	c.writeConfig(t)
	c.runSuggestedCommands(t, finding)
}

// keyFaults returns faults in the transit keys.
func keyFaults() []fault {
	setTrue := func(field string) func(*testing.T, *checkFixture) {
		return func(t *testing.T, c *checkFixture) { c.write(t, "M/keys/R/config", map[string]any{field: true}) }
	}
	deleteKey := func(t *testing.T, c *checkFixture) {
		c.write(t, "M/keys/R/config", map[string]any{"deletion_allowed": true})
		c.vault.Must(t, http.MethodDelete, c.path("M/keys/R"), nil)
	}
	return []fault{
		{name: "Exportable", inject: setTrue("exportable"), finding: "fail M/keys/R: is exportable", repair: useAnotherKey},
		{name: "DeletionAllowed", inject: setTrue("deletion_allowed"), finding: "warn M/keys/R: can be deleted"},
		{name: "MissingKey", inject: deleteKey, finding: "fail M/keys/R: the key does not exist"},
	}
}

// policyFaults returns faults that make the issuer's or keeper's policy grant too much or
// too little. The regular expressions match the text of deploy/vault/issuer.hcl and
// deploy/vault/keeper.hcl, as rendered for the fixture's mount and keys.
func policyFaults() []fault {
	const issuer, keeper = "signet-issuer", "signet-keeper"
	// allow adds a rule to a policy.
	allow := func(policy, path, capabilities string) func(*testing.T, *checkFixture) {
		return func(t *testing.T, c *checkFixture) { c.allow(t, policy, path, capabilities) }
	}

	// edit applies a regexp replacement to a policy.
	edit := func(policy, pattern, replacement string) func(*testing.T, *checkFixture) {
		return func(t *testing.T, c *checkFixture) {
			t.Helper()
			before := c.readPolicy(t, policy)
			after := regexp.MustCompile(pattern).ReplaceAllString(before, replacement)
			if after == before {
				t.Fatalf("pattern %s does not match the policy\n%s", pattern, before)
			}
			c.writePolicy(t, policy, after)
		}
	}

	// addPolicy attaches a second policy that lets the issuer configure every key.
	addPolicy := func(t *testing.T, c *checkFixture) {
		c.writePolicy(t, "another", c.path("path \"M/keys/*\" { capabilities = [\"update\"] }"))
		c.write(t, "auth/approle/role/signet-issuer", map[string]any{"token_policies": []string{issuer, "another"}})
	}

	return []fault{
		// The issuer must pin key_version, because the token header already contains that
		// version's kid. If key_version is omitted or empty, Vault signs with the latest
		// version.
		{name: "UnpinnedByOmission", inject: edit(issuer, `required_parameters = \["key_version", `, `required_parameters = [`), finding: "fail M/sign/R: the issuer's Vault token can sign without pinning a key version"},
		// In Vault 1.21, an empty string passes any list of allowed values. In Vault 1.19.0 and
		// OpenBao, it does not.
		{name: "UnpinnedByEmptyString", harmless: deniesEmptyVersion, inject: edit(issuer, `(?s)denied_parameters = \{.*?\}`, ""), finding: `fail M/sign/R: the issuer's Vault token can sign without pinning a key version, so the kid could be wrong: its policy allows requests with key_version ""`},
		// The issuer may use K only to compute the HMAC of the label "signet refresh v1",
		// which appears in the policy as base64.
		{name: "AnyLabel", inject: edit(issuer, `"input"       = \["c2lnbmV0IHJlZnJlc2ggdjE="\]`, `"input" = []`), finding: "fail M/hmac/K: the issuer's Vault token can derive values other than the refresh token secret"},
		// Vault also signs at sign/R/HASH, where the parameter constraints on sign/R do
		// not apply.
		{name: "SignsWithHashPath", inject: allow(issuer, "M/sign/R/+", `"update"`), finding: "fail issuer: can bypass its policy's signing restrictions: M/sign/R/sha1 (update)"},
		// The issuer must not modify or export keys, or escalate its privileges.
		{name: "Deletes", inject: allow(issuer, "M/keys/R", `"delete"`), finding: "fail issuer: can create, overwrite or delete a key: M/keys/R (delete)"},
		{name: "Exports", inject: allow(issuer, "M/export/*", `"read"`), finding: "fail issuer: can export a key: M/export/signing-key/R (read)"},
		{name: "WritesPolicies", inject: allow(issuer, "sys/policies/acl/*", `"update"`), finding: "fail issuer: can change policies: sys/policies/acl/signet-issuer (update)"},
		{name: "AnotherPolicy", inject: addPolicy, finding: "fail issuer: can configure a key: M/keys/R/config (update)"},
		// The issuer lacks a required permission.
		{name: "CannotSign", inject: edit(issuer, `(?s)path "[^"]*/sign/.*?\n\}`, ""), finding: "fail M/sign/R: Vault rejected a request that the issuer's Vault token must be able to make"},
		{name: "CannotDerive", inject: edit(issuer, `(?s)path "[^"]*/hmac/[^"]*-refresh".*?\n\}`, ""), finding: "fail M/hmac/K: Vault rejected a request that the issuer's Vault token must be able to make"},
		// The keeper must not use or export keys. It must be able to rotate them and to
		// raise min_encryption_version (deactivate), min_decryption_version (retire) and
		// min_available_version (trim).
		{name: "KeeperSigns", inject: allow(keeper, "M/sign/R", `"update"`), finding: "fail keeper: can sign: M/sign/R (update)"},
		// Add exportable to the keeper's allowed_parameters.
		{name: "KeeperExports", inject: edit(keeper, `"min_decryption_version" = \["1\*"`, `"exportable" = []`+"\n    $0"), finding: "fail M/keys/R/config: the keeper's Vault token can make the key exportable or deletable: its policy allows requests with exportable"},
		{name: "KeeperCannotDeactivate", inject: edit(keeper, `"min_encryption_version" = \[.*\]\n`, ""), finding: "fail M/keys/R/config: the keeper cannot raise min_encryption_version"},
		// The keeper may write to the trim endpoint, but only with a parameter that Vault
		// does not recognize.
		{name: "KeeperCannotTrim", inject: edit(keeper, `(?s)path ("[^"]*/trim") .*?\n\}`, `path $1 { capabilities = ["update"] allowed_parameters = { "other" = [] } }`), finding: "fail M/keys/R/trim: the keeper cannot raise min_available_version"},
	}
}

// deniesEmptyVersion reports whether the issuer's policy prevents signing with an empty
// key_version.
func deniesEmptyVersion(t *testing.T, c *checkFixture) bool {
	t.Helper()
	token := c.vault.NewToken(t, "signet-issuer")
	sign := func(version string) int {
		status, _ := c.vault.Do(t, token, http.MethodPost, c.path("M/sign/R"), map[string]any{
			"key_version": version, "marshaling_algorithm": "jws", "hash_algorithm": "sha2-256", "prehashed": "true", "input": make([]byte, sha256.Size),
		})
		return status
	}
	if status := sign("1"); status != http.StatusOK {
		t.Fatalf("signing with version 1: status %d, want 200", status)
	}
	return sign("") == http.StatusForbidden
}

// credentialFaults returns faults in the issuer's, keeper's and operator's credentials.
func credentialFaults() []fault {
	// useNewCredentials runs the finding's commands, which write credentials to the
	// directory "new", and points the configuration at that directory.
	useNewCredentials := func(t *testing.T, c *checkFixture, finding string) {
		c.runSuggestedCommands(t, finding)
		c.issuerDir = "new"
		c.issuerAuth = c.appRoleAuth("new")
	}

	return []fault{
		{name: "DefaultPolicy", inject: func(t *testing.T, c *checkFixture) {
			c.write(t, "auth/approle/role/signet-issuer", map[string]any{"token_no_default_policy": false})
		}, finding: "warn issuer: its token has the default policy"},
		{name: "RootAsIssuer", inject: func(t *testing.T, c *checkFixture) { c.issuerAuth = c.tokenAuth(t, c.vault.RootToken) }, finding: "fail issuer: uses a root token", repair: useNewCredentials},
		{name: "RoleDeleted", inject: func(t *testing.T, c *checkFixture) {
			c.vault.Must(t, http.MethodDelete, "auth/approle/role/signet-issuer", nil)
		}, finding: "fail issuer: Vault rejected the credentials under vault.auth", repair: useNewCredentials},
		{name: "SingleUseSecretID", inject: func(t *testing.T, c *checkFixture) {
			c.write(t, "auth/approle/role/signet-issuer", map[string]any{"secret_id_num_uses": 1})
			resp := c.vault.Must(t, http.MethodPost, "auth/approle/role/signet-issuer/secret-id", nil)
			secretID, _ := resp["secret_id"].(string)
			testutil.WriteFile(t, filepath.Join(c.dir, c.issuerDir, "secret_id"), secretID)
		}, finding: "fail issuer: its credentials are single-use", repair: useNewCredentials},
		// The keeper authenticates with a copy of the issuer's credentials.
		{name: "SharedIdentity", inject: func(t *testing.T, c *checkFixture) {
			if err := os.CopyFS(filepath.Join(c.dir, "copy"), os.DirFS(filepath.Join(c.dir, c.issuerDir))); err != nil {
				t.Fatal(err)
			}
			c.keeperAuth = c.appRoleAuth("copy")
		}, finding: "fail keeper: uses the same Vault identity as the issuer", repair: func(t *testing.T, c *checkFixture, finding string) {
			// Earlier repairs wrote the issuer's credentials to "new", so the keeper needs
			// a different directory.
			c.runSuggestedCommands(t, strings.ReplaceAll(finding, "DIR", filepath.Join(c.dir, "keepers")))
			c.keeperAuth = c.appRoleAuth("keepers")
		}},
		{name: "UnprivilegedOperator", inject: func(t *testing.T, c *checkFixture) { c.operatorToken = c.vault.NewToken(t, "default") }, finding: "unknown sys/audit: the operator's token cannot read this path", repair: useAuditorToken},
	}
}

// useAuditorToken makes later checks use a token with the signet-auditor policy, which
// grants every permission that the check needs.
func useAuditorToken(t *testing.T, c *checkFixture, finding string) {
	t.Helper()
	if !strings.Contains(finding, "VAULT_TOKEN") && !strings.Contains(finding, "signet-auditor") {
		t.Errorf("the finding does not suggest a different token: %s", finding)
	}
	c.operatorToken = c.vault.NewToken(t, "signet-auditor")
}

// auditFaults returns faults that disable Vault's audit log or leak secrets into it.
func auditFaults() []fault {
	// tune returns a fault injector that exempts fields from hashing in the audit log.
	tune := func(setting, members string) func(*testing.T, *checkFixture) {
		return func(t *testing.T, c *checkFixture) {
			c.write(t, "sys/mounts/"+c.name+"/tune", map[string]any{setting: members})
		}
	}

	return []fault{
		{name: "NoAuditDevice", inject: func(t *testing.T, c *checkFixture) { c.vault.Must(t, http.MethodDelete, "sys/audit/file", nil) }, finding: "warn sys/audit: no audit device is enabled"},
		{name: "DiscardedLog", inject: func(t *testing.T, c *checkFixture) {
			c.vault.Must(t, http.MethodDelete, "sys/audit/file", nil)
			c.vault.Must(t, http.MethodPut, "sys/audit/file", map[string]any{"type": "file", "options": map[string]string{"file_path": "discard"}})
		}, finding: "warn sys/audit: every audit device discards its entries"},
		// The hmac field of a response is the refresh token MAC secret. The suggested
		// command must remove hmac from the list and keep key_version.
		{name: "UnhashedSecret", inject: tune("audit_non_hmac_response_keys", "hmac,key_version"), finding: "fail sys/mounts/M/tune: audit_non_hmac_response_keys includes hmac, so Vault's audit log contains the refresh token secret"},
		// If hmac is the only entry, the suggested command must empty the list.
		{name: "UnhashedSecretOnly", inject: tune("audit_non_hmac_response_keys", "hmac"), finding: "fail sys/mounts/M/tune: audit_non_hmac_response_keys includes hmac, so Vault's audit log contains the refresh token secret"},
		// Signet sends HS256 tokens to Vault for verification, so the hmac field of a
		// request is a token's signature.
		{name: "UnhashedSignatures", inject: tune("audit_non_hmac_request_keys", "input,hmac"), finding: "fail sys/mounts/M/tune: audit_non_hmac_request_keys includes hmac, so Vault's audit log contains signatures"},
		{name: "RawLog", inject: func(t *testing.T, c *checkFixture) {
			c.vault.Must(t, http.MethodPut, "sys/audit/raw", map[string]any{"type": "file", "options": map[string]string{"file_path": "/dev/null", "log_raw": "true"}})
		}, finding: "fail sys/audit/raw/: log_raw is set"},
	}
}

// A checkFixture holds a Signet configuration and the transit mount that `signet vault
// init` prepared for it.
type checkFixture struct {
	vault *harness.Vault
	dir   string // holds the configuration and credentials
	name  string // mount name and key name prefix

	// Configuration values that a fault may change.
	ring                   string // ES256 signing key
	hs256Ring              string // HS256 signing key
	macKey                 string // refresh token MAC key
	issuerAuth, keeperAuth string

	issuerDir     string // subdirectory of dir that issuerAuth refers to
	operatorToken string // VAULT_TOKEN for the check, if any
}

// newCheckFixture prepares a mount and a configuration that pass the check.
func newCheckFixture(t *testing.T, vault *harness.Vault, name string) *checkFixture {
	t.Helper()
	c := &checkFixture{
		vault: vault, dir: t.TempDir(), name: name, ring: name + "-ring", hs256Ring: name + "-hs256", macKey: name + "-refresh",
		operatorToken: vault.RootToken,
	}
	c.issuerDir = "issuer"
	c.issuerAuth = c.appRoleAuth("issuer")
	c.keeperAuth = c.appRoleAuth("keeper")
	c.runSignet(t, "vault", "init", "--config", c.writeConfig(t), "--narrow-policies",
		"--credentials-dir", filepath.Join(c.dir, "issuer"), "--keeper-credentials-dir", filepath.Join(c.dir, "keeper"))
	return c
}

// appRoleAuth returns an auth section for the AppRole credentials in dir.
func (c *checkFixture) appRoleAuth(dir string) string {
	return fmt.Sprintf("{method: approle, role_id: {file: %[1]s/role_id}, secret_id: {file: %[1]s/secret_id}}", dir)
}

// tokenAuth returns an auth section for an existing token.
func (c *checkFixture) tokenAuth(t *testing.T, token string) string {
	t.Helper()
	path := filepath.Join(c.dir, "token")
	testutil.WriteFile(t, path, token)
	return "{method: token, token: {file: " + path + "}}"
}

// writeConfig writes the configuration and returns its path.
func (c *checkFixture) writeConfig(t *testing.T) string {
	t.Helper()
	path := filepath.Join(c.dir, "signet.yaml")
	text := fmt.Sprintf(`issuer: https://tokens.example.com
vault: {address: %q, insecure: true, transit_mount: %s, auth: %s}
keeper: {vault: {auth: %s}}
rings:
  - {name: %s, algorithm: ES256}
  - {name: %s, algorithm: HS256}
refresh: {mac_key: %s}
redis: {addresses: ["127.0.0.1:6379"], insecure: true}
`, c.vault.Addr, c.name, c.issuerAuth, c.keeperAuth, c.ring, c.hs256Ring, c.macKey)
	testutil.WriteFile(t, path, text)
	return path
}

// runSignet runs a signet command with the root token and requires it to succeed.
func (c *checkFixture) runSignet(t *testing.T, args ...string) {
	t.Helper()
	harness.Command{Program: harness.SignetForCommands(t), VaultToken: c.vault.RootToken}.Run(t, args...).Want(t, 0)
}

// check runs `signet vault check`, which exits with status 3 if it has findings and with
// status 0 otherwise.
func (c *checkFixture) check(t *testing.T) harness.Result {
	t.Helper()
	command := harness.Command{Program: harness.SignetForCommands(t), VaultToken: c.operatorToken}
	return command.Run(t, "vault", "check", "--config", c.writeConfig(t))
}

// wantNoFindings runs the check and requires it to pass.
func (c *checkFixture) wantNoFindings(t *testing.T) {
	t.Helper()
	if result := c.check(t).Want(t, 0); !regexp.MustCompile(`\A\d+ checks passed\n\z`).MatchString(result.Stdout) {
		t.Fatalf("want no findings, got:\n%s", result.Stdout)
	}
}

// wantFinding runs the check and returns the first finding with the given prefix. It fails
// the test if no finding matches.
func (c *checkFixture) wantFinding(t *testing.T, prefix string) string {
	t.Helper()
	result := c.check(t).Want(t, 3)
	for line := range strings.Lines(result.Stdout) {
		normalized := strings.Join(strings.Fields(line), " ")
		if strings.HasPrefix(normalized, prefix) {
			return line
		}
	}
	t.Fatalf("no finding starts with %q:\n%s", prefix, result.Stdout)
	return ""
}

func (c *checkFixture) readPolicy(t *testing.T, name string) string {
	t.Helper()
	text, _ := c.vault.Must(t, http.MethodGet, "sys/policies/acl/"+name, nil)["policy"].(string)
	return text
}

func (c *checkFixture) writePolicy(t *testing.T, name, text string) {
	t.Helper()
	c.vault.Must(t, http.MethodPut, "sys/policies/acl/"+name, map[string]any{"policy": text})
}

// allow adds a rule to a policy.
func (c *checkFixture) allow(t *testing.T, policy, path, capabilities string) {
	t.Helper()
	rule := fmt.Sprintf("\npath %q { capabilities = [%s] }\n", c.path(path), capabilities)
	c.writePolicy(t, policy, c.readPolicy(t, policy)+rule)
}

// path expands the abbreviations M, R and K.
func (c *checkFixture) path(abbreviated string) string {
	return strings.NewReplacer("M/", c.name+"/", "/R", "/"+c.ring, "/K", "/"+c.macKey).Replace(abbreviated)
}

// write posts fields to a Vault path, which may be abbreviated.
func (c *checkFixture) write(t *testing.T, path string, fields map[string]any) {
	t.Helper()
	c.vault.Must(t, http.MethodPost, c.path(path), fields)
}

var quotedCommand = regexp.MustCompile("`([^`]+)`")

// runSuggestedCommands runs the commands quoted in a finding, with the directory "new" in
// place of DIR.
func (c *checkFixture) runSuggestedCommands(t *testing.T, finding string) {
	t.Helper()
	commands := quotedCommand.FindAllStringSubmatch(finding, -1)
	if len(commands) == 0 {
		t.Fatalf("no command in %s", finding)
	}
	for _, match := range commands {
		command := strings.ReplaceAll(match[1], "DIR", filepath.Join(c.dir, "new"))
		c.runCommand(t, strings.Fields(command))
	}
}

// runCommand runs a signet or vault command. The Vault CLI might not be installed, so
// `vault` commands are translated to API calls.
func (c *checkFixture) runCommand(t *testing.T, words []string) {
	t.Helper()
	switch {
	case words[0] == "signet":
		c.runSignet(t, words[1:]...)
	case strings.HasPrefix(strings.Join(words, " "), "vault audit enable "):
		// The suggested path is under /var/log, which a test must not write to.
		c.vault.Must(t, http.MethodPut, "sys/audit/"+words[3], map[string]any{"type": words[3], "options": map[string]string{"file_path": "stdout"}})
	case strings.HasPrefix(strings.Join(words, " "), "vault audit disable "):
		c.vault.Must(t, http.MethodDelete, "sys/audit/"+words[3], nil)
	case words[0] == "vault" && words[1] == "write":
		fields := map[string]any{}
		for _, word := range words[3:] {
			name, value, _ := strings.Cut(word, "=")
			fields[name] = value
		}
		c.vault.Must(t, http.MethodPost, words[2], fields)
	default:
		t.Fatalf("runCommand: unsupported command %q", words)
	}
}
