package integration_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"signet/integration"
	"signet/testutil/filetest"
	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
)

// fault is a mistake in Vault or in the configuration that `signet vault check` must find.
//
// Paths of Vault are abbreviated in this file. M is the mount of the transit engine, R a key that signs
// tokens (a ring), and K the key from which the MACs of refresh tokens are derived.
// checkedSetup.path puts the real names in their place.
type fault struct {
	name string
	// damage makes the mistake in a set-up that has none.
	damage func(t *testing.T, c *checkedSetup)
	// finding is the beginning of the line that the check must print.
	finding string
	// repair corrects the mistake as the finding advises; nil = by the commands in the finding.
	repair func(t *testing.T, c *checkedSetup, finding string)
}

// TestVaultCheck makes one mistake after another in a set-up that has none. `signet vault
// check` must find each, and find nothing when its advice has been followed.
//
// Only mistakes that need a real Vault are here: a fake Vault would not show whether Vault reads policies,
// roles and settings as the check expects. The tests of the package vaultcheck make all other mistakes,
// with a fake Vault.
func TestVaultCheck(t *testing.T) {
	t.Parallel()
	integration.OnlyOn(t, integration.Process, integration.Docker) // the mistakes would disturb other users of the Vault
	vault := integration.NewVault(t)
	enableDiscardedAudit(t, vault)
	// Each case repairs what it has damaged, so the next case uses the same set-up. Only after a
	// failed case a new set-up is made.
	var c *checkedSetup
	for i, f := range slices.Concat(keyFaults(), policyFaults(), loginFaults(), auditFaults()) {
		if c == nil {
			c = newCheckedSetup(t, vault, "check"+strconv.Itoa(i))
			c.wantNoFindings(t)
		}
		passed := t.Run(f.name, func(t *testing.T) {
			f.damage(t, c)
			finding := c.wantFinding(t, c.path(f.finding))
			if f.repair != nil {
				f.repair(t, c, finding)
			} else {
				c.runCommandsOf(t, finding)
			}
			c.wantNoFindings(t)
		})
		if !passed {
			c = nil
		}
	}
}

// enableDiscardedAudit enables an audit device that discards its log. Without an audit device the
// check would warn.
func enableDiscardedAudit(t *testing.T, vault *integration.Vault) {
	t.Helper()
	vault.Must(t, http.MethodPut, "sys/audit/file", map[string]any{"type": "file", "options": map[string]string{"file_path": "discard"}})
}

// TestVaultCheckChangesNothing compares all keys before and after a check. The check must report
// whether the keeper, which rotates and retires keys, may raise the minimum versions of a key. To find
// out, the check sends requests that raise them to 999999999. No key has that version, so Vault must
// refuse these requests with 400 and change nothing. Requests for an HMAC by that version show whether the
// issuer may derive constants, and Vault must refuse them too.
func TestVaultCheckChangesNothing(t *testing.T) {
	t.Parallel()
	integration.OnlyOn(t, integration.Process, integration.Docker) // it enables an audit device
	vault := integration.NewVault(t)
	enableDiscardedAudit(t, vault)
	c := newCheckedSetup(t, vault, "unchanged")
	for range 2 {
		c.write(t, "M/keys/R/rotate", nil)
	}
	// Vault must refuse 999999999 only because no version has this number. But Vault refuses any
	// min_available_version as long as the other two minimums are not set. So set them to 2: now Vault would
	// accept min_available_version=2.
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
	// The check does not show Vault's answers. So send the same requests, and look at the status.
	for _, path := range []string{"M/keys/R", hs256Key} {
		for field, endpoint := range map[string]string{
			"min_encryption_version": "/config", "min_decryption_version": "/config", "min_available_version": "/trim",
		} {
			status, answer := vault.Do(t, vault.RootToken, http.MethodPost, c.path(path)+endpoint, map[string]any{field: "999999999"})
			if status != http.StatusBadRequest {
				t.Errorf("%s of %s: status %d, want 400: %v", field, c.path(path), status, answer)
			}
		}
	}
	for path, label := range map[string]string{"M/hmac/" + c.hs256Ring: vaultkeys.KIDLabel, "M/hmac/K": mackeys.Label} {
		status, answer := vault.Do(t, vault.RootToken, http.MethodPost, c.path(path), map[string]any{"key_version": "999999999", "input": []byte(label)})
		if status != http.StatusBadRequest {
			t.Errorf("the HMAC of %q: status %d, want 400: %v", label, status, answer)
		}
	}
	if after := readKeys(); !reflect.DeepEqual(before, after) {
		t.Errorf("before\n%v\nafter\n%v", before, after)
	}
}

// useAnotherKey repairs a fault that a key cannot lose, such as being exportable. The check then
// advises to write another key name into the configuration, and to run a command that makes that
// key. useAnotherKey does both.
func useAnotherKey(t *testing.T, c *checkedSetup, finding string) {
	t.Helper()
	if !strings.Contains(finding, "write another key name under rings") {
		t.Errorf("the finding does not advise another key name: %s", finding)
	}
	c.ring += "-2"
	c.writeConfig(t)
	c.runCommandsOf(t, finding)
}

// keyFaults returns faults of the keys themselves.
func keyFaults() []fault {
	setTrue := func(field string) func(*testing.T, *checkedSetup) {
		return func(t *testing.T, c *checkedSetup) { c.write(t, "M/keys/R/config", map[string]any{field: true}) }
	}
	deleteKey := func(t *testing.T, c *checkedSetup) {
		c.write(t, "M/keys/R/config", map[string]any{"deletion_allowed": true})
		c.vault.Must(t, http.MethodDelete, c.path("M/keys/R"), nil)
	}
	return []fault{
		{name: "Exportable", damage: setTrue("exportable"), finding: "fail M/keys/R: is exportable", repair: useAnotherKey},
		{name: "DeletionAllowed", damage: setTrue("deletion_allowed"), finding: "warn M/keys/R: may be deleted"},
		{name: "MissingKey", damage: deleteKey, finding: "fail M/keys/R: the key does not exist"},
	}
}

// policyFaults returns faults of the two policies: rights that a replica (the issuer) or a keeper
// should not have, and rights that it lacks. The policies are like deploy/vault/issuer.hcl and
// deploy/vault/keeper.hcl, with the mount and the keys of the set-up. The patterns below match parts of
// these two files.
func policyFaults() []fault {
	const issuer, keeper = "signet-issuer", "signet-keeper"
	// allow adds a rule to a policy.
	allow := func(policy, path, capabilities string) func(*testing.T, *checkedSetup) {
		return func(t *testing.T, c *checkedSetup) { c.allow(t, policy, path, capabilities) }
	}
	// edit replaces what matches a pattern in a policy.
	edit := func(policy, pattern, replacement string) func(*testing.T, *checkedSetup) {
		return func(t *testing.T, c *checkedSetup) {
			t.Helper()
			before := c.readPolicy(t, policy)
			after := regexp.MustCompile(pattern).ReplaceAllString(before, replacement)
			if after == before {
				t.Fatalf("%s changes nothing in\n%s", pattern, before)
			}
			c.writePolicy(t, policy, after)
		}
	}
	// addPolicy gives the issuer a second policy, which allows it to configure all keys.
	addPolicy := func(t *testing.T, c *checkedSetup) {
		c.writePolicy(t, "another", c.path("path \"M/keys/*\" { capabilities = [\"update\"] }"))
		c.write(t, "auth/approle/role/signet-issuer", map[string]any{"token_policies": []string{issuer, "another"}})
	}
	return []fault{
		// The issuer must name the key version with each signature, because the token's header
		// already has the kid of that version. With the first fault it may leave key_version out. With
		// the second it may send an empty key_version. Vault then signs with the latest version.
		{name: "UnpinnedByOmission", damage: edit(issuer, `required_parameters = \["key_version", `, `required_parameters = [`), finding: "fail M/sign/R: the issuer may sign with whatever version is the latest"},
		{name: "UnpinnedByAnEmptyString", damage: edit(issuer, `(?s)denied_parameters = \{.*?\}`, ""), finding: `fail M/sign/R: the issuer may sign with whatever version is the latest, which no header can name: Vault lets key_version "" through`},
		// The issuer may compute only one HMAC with the key K: that of the label "signet refresh v1", which
		// the policy contains in base64.
		{name: "AnyLabel", damage: edit(issuer, `"input"       = \["c2lnbmV0IHJlZnJlc2ggdjE="\]`, `"input" = []`), finding: "fail M/hmac/K: the issuer may derive more than the one secret"},
		// The rule for sign/R demands and limits some parameters. The findings call such a rule a lock. Vault
		// also signs at sign/R/HASH, where the lock of sign/R does not apply.
		{name: "NamesAHash", damage: allow(issuer, "M/sign/R/+", `"update"`), finding: "fail issuer: may sign past the lock of its policy: M/sign/R/sha1 (update)"},
		// The issuer must not change keys, read them out, or give itself more rights.
		{name: "Deletes", damage: allow(issuer, "M/keys/R", `"delete"`), finding: "fail issuer: may make, overwrite or delete a key: M/keys/R (delete)"},
		{name: "Exports", damage: allow(issuer, "M/export/*", `"read"`), finding: "fail issuer: may export a key: M/export/signing-key/R (read)"},
		{name: "WritesPolicies", damage: allow(issuer, "sys/policies/acl/*", `"update"`), finding: "fail issuer: may change policies: sys/policies/acl/signet-issuer (update)"},
		{name: "AnotherPolicy", damage: addPolicy, finding: "fail issuer: may configure a key: M/keys/R/config (update)"},
		// The issuer lacks a right that it needs.
		{name: "CannotSign", damage: edit(issuer, `(?s)path "[^"]*/sign/.*?\n\}`, ""), finding: "fail M/sign/R: Vault refuses the issuer what it needs"},
		{name: "CannotDerive", damage: edit(issuer, `(?s)path "[^"]*/hmac/[^"]*-refresh".*?\n\}`, ""), finding: "fail M/hmac/K: Vault refuses the issuer what it needs"},
		// The keeper must not use keys or read them out. It must be able to rotate a key, and to
		// raise min_encryption_version (to fence old versions), min_decryption_version (to retire
		// them) and min_available_version (to trim them).
		{name: "KeeperSigns", damage: allow(keeper, "M/sign/R", `"update"`), finding: "fail keeper: may sign: M/sign/R (update)"},
		// The keeper may write the parameters of a key that the policy lists in allowed_parameters. This fault
		// adds the parameter exportable to the list, in front of min_decryption_version.
		{name: "KeeperExports", damage: edit(keeper, `"min_decryption_version" = \["1\*"`, `"exportable" = []`+"\n    $0"), finding: "fail M/keys/R/config: the keeper may open the key: Vault lets exportable through"},
		{name: "KeeperCannotFence", damage: edit(keeper, `"min_encryption_version" = \[.*\]\n`, ""), finding: "fail M/keys/R/config: the keeper may not raise min_encryption_version"},
		// The keeper may write to trim, but only a parameter that Vault does not know.
		{name: "KeeperTrimsNoVersion", damage: edit(keeper, `(?s)path ("[^"]*/trim") .*?\n\}`, `path $1 { capabilities = ["update"] allowed_parameters = { "other" = [] } }`), finding: "fail M/keys/R/trim: the keeper may not raise min_available_version"},
	}
}

// loginFaults returns faults of the logins and tokens of the issuer, the keeper and the operator.
func loginFaults() []fault {
	// useNewCredentials runs the commands of a finding, which write new credentials into the
	// directory "new", and names that directory in the configuration.
	useNewCredentials := func(t *testing.T, c *checkedSetup, finding string) {
		c.runCommandsOf(t, finding)
		c.issuerDir = "new"
		c.issuerAuth = c.appRoleLogin("new")
	}
	return []fault{
		{name: "DefaultPolicy", damage: func(t *testing.T, c *checkedSetup) {
			c.write(t, "auth/approle/role/signet-issuer", map[string]any{"token_no_default_policy": false})
		}, finding: "warn issuer: its token has the policy default"},
		{name: "RootAsIssuer", damage: func(t *testing.T, c *checkedSetup) { c.issuerAuth = c.tokenLogin(t, c.vault.RootToken) }, finding: "fail issuer: its token is a root token", repair: useNewCredentials},
		{name: "RoleDeleted", damage: func(t *testing.T, c *checkedSetup) {
			c.vault.Must(t, http.MethodDelete, "auth/approle/role/signet-issuer", nil)
		}, finding: "fail issuer: Vault refuses the login of vault.auth", repair: useNewCredentials},
		{name: "SecretIDForOneLogin", damage: func(t *testing.T, c *checkedSetup) {
			c.write(t, "auth/approle/role/signet-issuer", map[string]any{"secret_id_num_uses": 1})
			answer := c.vault.Must(t, http.MethodPost, "auth/approle/role/signet-issuer/secret-id", nil)
			secretID, _ := answer["secret_id"].(string)
			filetest.Write(t, filepath.Join(c.dir, c.issuerDir, "secret_id"), secretID)
		}, finding: "fail issuer: its credentials are good for one login only", repair: useNewCredentials},
		// The keeper logs in with a copy of the issuer's credentials.
		{name: "OneIdentity", damage: func(t *testing.T, c *checkedSetup) {
			if err := os.CopyFS(filepath.Join(c.dir, "copy"), os.DirFS(filepath.Join(c.dir, c.issuerDir))); err != nil {
				t.Fatal(err)
			}
			c.keeperAuth = c.appRoleLogin("copy")
		}, finding: "fail keeper: is the same identity as the issuer", repair: func(t *testing.T, c *checkedSetup, finding string) {
			// The repairs of the faults above have written the issuer's credentials to the directory "new".
			// So the keeper's credentials need another directory.
			c.runCommandsOf(t, strings.ReplaceAll(finding, "DIR", filepath.Join(c.dir, "keepers")))
			c.keeperAuth = c.appRoleLogin("keepers")
		}},
		{name: "AnOperatorWithoutRights", damage: func(t *testing.T, c *checkedSetup) { c.operatorToken = c.vault.NewToken(t, "default") }, finding: "unknown sys/audit: the operator's token may not read it", repair: useAuditorToken},
	}
}

// useAuditorToken repairs a fault of the operator's token: the check gets a token with the
// policy signet-auditor, which is enough for it.
func useAuditorToken(t *testing.T, c *checkedSetup, finding string) {
	t.Helper()
	if !strings.Contains(finding, "VAULT_TOKEN") && !strings.Contains(finding, "signet-auditor") {
		t.Errorf("the finding does not advise another token: %s", finding)
	}
	c.operatorToken = c.vault.NewToken(t, "signet-auditor")
}

// auditFaults returns faults by which Vault's audit log is missing, or has secrets.
func auditFaults() []fault {
	// tune makes members of requests or responses readable in the audit log, which otherwise
	// contains only their hashes.
	tune := func(setting, members string) func(*testing.T, *checkedSetup) {
		return func(t *testing.T, c *checkedSetup) {
			c.write(t, "sys/mounts/"+c.name+"/tune", map[string]any{setting: members})
		}
	}
	return []fault{
		{name: "NoAuditDevice", damage: func(t *testing.T, c *checkedSetup) { c.vault.Must(t, http.MethodDelete, "sys/audit/file", nil) }, finding: "warn sys/audit: no audit device is enabled"},
		// Signet asks Vault for an HMAC to get the secret behind refresh tokens. So hmac in an answer is that
		// secret. The finding advises a command that writes the list without hmac. Here key_version remains.
		{name: "SecretsInTheLog", damage: tune("audit_non_hmac_response_keys", "hmac,key_version"), finding: "fail sys/mounts/M/tune: audit_non_hmac_response_keys has hmac, so Vault's audit log holds the secret"},
		// Here nothing remains, so the command must make the list empty.
		{name: "OnlySecretsInTheLog", damage: tune("audit_non_hmac_response_keys", "hmac"), finding: "fail sys/mounts/M/tune: audit_non_hmac_response_keys has hmac, so Vault's audit log holds the secret"},
		// Signet has Vault verify tokens of HS256 rings. So hmac in a request is the signature of a token.
		{name: "VerifiedMACsInTheLog", damage: tune("audit_non_hmac_request_keys", "input,hmac"), finding: "fail sys/mounts/M/tune: audit_non_hmac_request_keys has hmac, so Vault's audit log holds signatures"},
		{name: "RawLog", damage: func(t *testing.T, c *checkedSetup) {
			c.vault.Must(t, http.MethodPut, "sys/audit/raw", map[string]any{"type": "file", "options": map[string]string{"file_path": "/dev/null", "log_raw": "true"}})
		}, finding: "fail sys/audit/raw/: log_raw is set"},
	}
}

// checkedSetup is a configuration, and a mount of Vault that `signet vault init` has prepared
// for it.
type checkedSetup struct {
	vault *integration.Vault
	dir   string // contains the configuration and the credentials
	name  string // the name of the mount; the names of the keys begin with it

	// Parts of the configuration, which a fault may change.
	ring                   string // a key that signs tokens, with ES256
	hs256Ring              string // another such key, with HS256
	macKey                 string // the key from which the MACs of refresh tokens are derived
	issuerAuth, keeperAuth string

	issuerDir     string // the directory below dir with the issuer's credentials, which issuerAuth names
	operatorToken string // VAULT_TOKEN of the check; "" = none
}

// newCheckedSetup prepares a mount and a configuration without mistakes.
func newCheckedSetup(t *testing.T, vault *integration.Vault, name string) *checkedSetup {
	t.Helper()
	c := &checkedSetup{
		vault: vault, dir: t.TempDir(), name: name, ring: name + "-ring", hs256Ring: name + "-hs256", macKey: name + "-refresh",
		operatorToken: vault.RootToken,
	}
	c.issuerDir = "issuer"
	c.issuerAuth = c.appRoleLogin("issuer")
	c.keeperAuth = c.appRoleLogin("keeper")
	c.runSignet(t, "vault", "init", "--config", c.writeConfig(t), "--narrow-policies",
		"--credentials-dir", filepath.Join(c.dir, "issuer"), "--keeper-credentials-dir", filepath.Join(c.dir, "keeper"))
	return c
}

// appRoleLogin returns the configuration of a login with the credentials in a directory.
func (c *checkedSetup) appRoleLogin(dir string) string {
	return fmt.Sprintf("{method: approle, role_id: {file: %[1]s/role_id}, secret_id: {file: %[1]s/secret_id}}", dir)
}

// tokenLogin returns the configuration of a login with an existing token.
func (c *checkedSetup) tokenLogin(t *testing.T, token string) string {
	t.Helper()
	path := filepath.Join(c.dir, "token")
	filetest.Write(t, path, token)
	return "{method: token, token: {file: " + path + "}}"
}

// writeConfig writes the configuration and returns its path.
func (c *checkedSetup) writeConfig(t *testing.T) string {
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
	filetest.Write(t, path, text)
	return path
}

// runSignet runs a command of signet with the root token. It fails the test if the command
// fails.
func (c *checkedSetup) runSignet(t *testing.T, args ...string) {
	t.Helper()
	integration.Command{Program: integration.SignetForCommands(t), VaultToken: c.vault.RootToken}.Run(t, args...).Want(t, 0)
}

// check runs `signet vault check`. The exit code is 0 without findings, and 3 with findings.
func (c *checkedSetup) check(t *testing.T) integration.Result {
	t.Helper()
	command := integration.Command{Program: integration.SignetForCommands(t), VaultToken: c.operatorToken}
	return command.Run(t, "vault", "check", "--config", c.writeConfig(t))
}

// wantNoFindings runs the check, and fails the test if it finds anything.
func (c *checkedSetup) wantNoFindings(t *testing.T) {
	t.Helper()
	if checked := c.check(t).Want(t, 0); !regexp.MustCompile(`\A\d+ checks passed\n\z`).MatchString(checked.Stdout) {
		t.Fatalf("want nothing found:\n%s", checked.Stdout)
	}
}

// wantFinding runs the check, and returns the first finding that has this beginning. It fails
// the test if there is none.
func (c *checkedSetup) wantFinding(t *testing.T, beginning string) string {
	t.Helper()
	checked := c.check(t).Want(t, 3)
	for line := range strings.Lines(checked.Stdout) {
		withoutColumns := strings.Join(strings.Fields(line), " ")
		if strings.HasPrefix(withoutColumns, beginning) {
			return line
		}
	}
	t.Fatalf("no line %q:\n%s", beginning, checked.Stdout)
	return ""
}

func (c *checkedSetup) readPolicy(t *testing.T, name string) string {
	t.Helper()
	text, _ := c.vault.Must(t, http.MethodGet, "sys/policies/acl/"+name, nil)["policy"].(string)
	return text
}

func (c *checkedSetup) writePolicy(t *testing.T, name, text string) {
	t.Helper()
	c.vault.Must(t, http.MethodPut, "sys/policies/acl/"+name, map[string]any{"policy": text})
}

// allow adds a rule to a policy.
func (c *checkedSetup) allow(t *testing.T, policy, path, capabilities string) {
	t.Helper()
	rule := fmt.Sprintf("\npath %q { capabilities = [%s] }\n", c.path(path), capabilities)
	c.writePolicy(t, policy, c.readPolicy(t, policy)+rule)
}

// path returns a text with the names of this set-up in place of abbreviations: M is the mount,
// R the ring, and K the key from which the MACs of refresh tokens are derived.
func (c *checkedSetup) path(abbreviated string) string {
	return strings.NewReplacer("M/", c.name+"/", "/R", "/"+c.ring, "/K", "/"+c.macKey).Replace(abbreviated)
}

// write writes to a path of Vault, which may have the abbreviations of path.
func (c *checkedSetup) write(t *testing.T, path string, fields map[string]any) {
	t.Helper()
	c.vault.Must(t, http.MethodPost, c.path(path), fields)
}

var quotedCommand = regexp.MustCompile("`([^`]+)`")

// runCommandsOf runs the commands that a finding advises. In these commands DIR stands for a
// directory that the operator chooses. The test chooses "new".
func (c *checkedSetup) runCommandsOf(t *testing.T, finding string) {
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

// runCommand runs a command of signet. Vault's own program may be missing, so for its commands
// runCommand calls Vault's API.
func (c *checkedSetup) runCommand(t *testing.T, words []string) {
	t.Helper()
	switch {
	case words[0] == "signet":
		c.runSignet(t, words[1:]...)
	case strings.HasPrefix(strings.Join(words, " "), "vault audit enable "):
		// The advised file is below this machine's /var/log, which a test must not write to.
		c.vault.Must(t, http.MethodPut, "sys/audit/"+words[3], map[string]any{"type": words[3], "options": map[string]string{"file_path": "discard"}})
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
		t.Fatalf("runCommand does not know the command %q", words)
	}
}
