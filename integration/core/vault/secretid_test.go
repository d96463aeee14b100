package vault_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	hashicorp "github.com/hashicorp/vault/api"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
)

// customMounts is a test fixture: a Vault server with transit and AppRole mounted at
// non-default paths, and a matching signet.yaml. The configured Vault address has a
// trailing slash, which Signet must accept just as the Vault CLI does.
type customMounts struct {
	vault *harness.Vault
	dir   string // holds signet.yaml and this host's credentials/
	token string // Vault token with the policy in deploy/vault/operator.hcl
}

// newCustomMounts starts Vault and sets it up with "signet vault init". The configured
// Redis address is a dummy, because the commands under test do not use Redis.
func newCustomMounts(t *testing.T) *customMounts {
	t.Helper()
	harness.OnlyOn(t, harness.Process, harness.Docker) // the default role and policy names would collide on a shared Vault
	m := &customMounts{vault: harness.NewVault(t), dir: t.TempDir()}
	m.vault.EnableAudit(t) // otherwise "signet vault check" reports a finding
	// Adapt operator.hcl to the custom paths.
	policy := string(testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy", "vault", "operator.hcl")))
	policy = strings.NewReplacer("auth/approle", "auth/logins/signet", "sys/mounts/transit", "sys/mounts/signing", `"transit/`, `"signing/`).Replace(policy)
	m.vault.Must(t, http.MethodPut, "sys/policies/acl/operator", map[string]any{"policy": policy})
	m.token = m.vault.NewToken(t, "operator")
	testutil.WriteFile(t, filepath.Join(m.dir, "signet.yaml"), `issuer: https://tokens.example.com
rings: [{name: signet-es256}]
redis: {addresses: ["127.0.0.1:1"], insecure: true}
vault:
  address: `+m.vault.Addr+`/
  insecure: true
  transit_mount: signing
  auth: {method: approle, mount: logins/signet, role_id: {file: credentials/role_id}, secret_id: {file: credentials/secret_id}}
`)
	m.run(t, "", "vault", "init", "--credentials-dir", filepath.Join(m.dir, "credentials")).Want(t, 0)
	return m
}

// run runs a signet command and fails the test if it prints this host's SecretID.
func (m *customMounts) run(t *testing.T, stdin string, args ...string) harness.Result {
	t.Helper()
	result := harness.Command{VaultToken: m.token, Dir: m.dir, Stdin: stdin}.Run(t, args...)
	secretID, err := os.ReadFile(filepath.Join(m.dir, "credentials", "secret_id"))
	if err == nil && strings.Contains(result.Output(), strings.TrimSpace(string(secretID))) {
		t.Errorf("signet %s printed the SecretID", strings.Join(args, " "))
	}
	return result
}

// secretID runs a subcommand of `signet vault secret-id`.
func (m *customMounts) secretID(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return m.run(t, "", append([]string{"vault", "secret-id"}, args...)...)
}

// unwrap runs `signet vault secret-id unwrap`, which redeems a wrapping token created by
// `secret-id new --for HOST` and writes the SecretID to the configured file.
func (m *customMounts) unwrap(t *testing.T, wrappingToken string) harness.Result {
	t.Helper()
	return m.run(t, wrappingToken, "vault", "secret-id", "unwrap")
}

// login authenticates with secretID and this host's RoleID. It returns the token, or "" if
// Vault rejects the credentials.
func (m *customMounts) login(t *testing.T, secretID string) (token string) {
	t.Helper()
	roleID := strings.TrimSpace(string(testutil.ReadFile(t, filepath.Join(m.dir, "credentials", "role_id"))))
	_, body := m.vault.Do(t, "", http.MethodPost, "auth/logins/signet/login", map[string]string{"role_id": roleID, "secret_id": secretID})
	auth, _ := body["auth"].(map[string]any)
	token, _ = auth["client_token"].(string)
	return token
}

// tokenWorks reports whether Vault accepts a token.
func (m *customMounts) tokenWorks(t *testing.T, token string) bool {
	t.Helper()
	status, _ := m.vault.Do(t, token, http.MethodGet, "auth/token/lookup-self", nil)
	return status == http.StatusOK
}

// TestSecretIDs exercises `signet vault secret-id` with the policy in operator.hcl. It
// rotates this host's SecretID, creates and revokes a SecretID for another host, and
// finally revokes all of the role's Vault tokens.
func TestSecretIDs(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	file := filepath.Join(m.dir, "credentials", "secret_id")
	readSecretID := func() string { t.Helper(); return strings.TrimSpace(string(testutil.ReadFile(t, file))) }

	// `new` replaces the SecretID and preserves the file's mode.
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	oldSecretID := readSecretID()
	oldToken := m.login(t, oldSecretID)
	result := m.secretID(t, "new").Want(t, 0)
	if info, err := os.Stat(file); err != nil || info.Mode() != 0o640 {
		t.Errorf("after `new`: Stat = %v, %v; want mode 0640", info, err)
	}
	newToken := m.login(t, readSecretID())
	if readSecretID() == oldSecretID || newToken == "" {
		t.Error("the file does not contain a new, valid SecretID")
	}

	// `new` prints a command that revokes the old SecretID and its tokens.
	oldAccessor := regexp.MustCompile(`--accessor (\S+)`).FindStringSubmatch(result.Output())
	if oldAccessor == nil {
		t.Fatalf("output has no command to revoke the old SecretID:\n%s", result.Output())
	}
	m.secretID(t, "revoke", "--accessor", oldAccessor[1], "--yes").Want(t, 0)
	if m.login(t, oldSecretID) != "" || m.tokenWorks(t, oldToken) {
		t.Error("the revoked SecretID or its token still works")
	}
	if !m.tokenWorks(t, newToken) {
		t.Error("the new SecretID's token was also revoked")
	}

	// `new --for` creates a SecretID for another host and prints a single-use wrapping token.
	wrappingToken := m.secretID(t, "new", "--for", "app2").Want(t, 0).Stdout
	type listedID struct {
		Accessor string `json:"accessor"`
		Host     string `json:"host"`
		ThisHost bool   `json:"this_host"`
	}
	var ids []listedID
	out := m.secretID(t, "list", "-o", "json").Want(t, 0).Stdout
	if err := json.Unmarshal([]byte(out), &ids); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if len(ids) != 2 {
		t.Fatalf("want the SecretIDs of this host and app2, got %s", out)
	}
	expect.Equal(t, "first ThisHost", ids[0].ThisHost, true)
	expect.Equal(t, "second ThisHost", ids[1].ThisHost, false)
	expect.Equal(t, "second Host", ids[1].Host, "app2")
	m.secretID(t, "revoke", "--accessor", ids[0].Accessor, "--yes").Want(t, 1, "because this host uses it")
	m.unwrap(t, wrappingToken).Want(t, 0) // this host plays the role of app2
	app2Token := m.login(t, readSecretID())
	if app2Token == "" {
		t.Error("app2's SecretID does not work")
	}
	m.unwrap(t, wrappingToken).Want(t, 1, "was already used")

	// `revoke --for` revokes another host's access, which an operator does if that host is
	// lost.
	m.secretID(t, "new").Want(t, 0) // replace app2's SecretID with one for this host
	m.secretID(t, "revoke", "--for", "app2", "--yes").Want(t, 0, "No SecretID will be left for app2, so the replicas running there cannot log in")
	if m.tokenWorks(t, app2Token) {
		t.Error("app2's token still works")
	}

	// `revoke --logins` revokes tokens but not SecretIDs.
	token := m.login(t, readSecretID())
	m.secretID(t, "revoke", "--logins", "--yes").Want(t, 0)
	if m.tokenWorks(t, token) {
		t.Error("a token still works after --logins")
	}
	if m.login(t, readSecretID()) == "" {
		t.Error("the SecretID does not work after --logins")
	}
}

// TestTransitMountChange changes transit_mount while the keys are still at the old path.
// `signet vault init` must refuse to create new keys, and must suggest the vault command
// that moves the mount. After the move, the ring must still have its original keys.
func TestTransitMountChange(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	before := m.vault.Must(t, http.MethodGet, "signing/keys/signet-es256", nil)
	config := filepath.Join(m.dir, "signet.yaml")
	testutil.WriteFile(t, config, strings.Replace(string(testutil.ReadFile(t, config)), "transit_mount: signing", "transit_mount: tokens", 1))
	m.token = m.vault.RootToken // operator.hcl does not allow moving mounts
	// --narrow-policies allows init to drop the old paths from the policies, but not to
	// create new keys.
	const move = "vault secrets move signing/ tokens/"
	m.run(t, "", "vault", "init", "--narrow-policies").Want(t, 1, "`"+move+"`")
	binDir := t.TempDir()
	harness.InstallVaultCommand(t, binDir)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", move)
	cmd.Env = append(os.Environ(), "PATH="+binDir+":"+os.Getenv("PATH"), "VAULT_ADDR="+m.vault.Addr, "VAULT_TOKEN="+m.token)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	m.run(t, "", "vault", "init", "--narrow-policies").Want(t, 0)
	m.run(t, "", "vault", "check").Want(t, 0)
	after := m.vault.Must(t, http.MethodGet, "tokens/keys/signet-es256", nil)
	expect.Equal(t, "key versions after the move", after["keys"], before["keys"])
}

// countSecretIDs returns the number of SecretIDs that the signet-issuer role has.
func (m *customMounts) countSecretIDs(t *testing.T) int {
	t.Helper()
	out := m.secretID(t, "list", "-o", "json").Want(t, 0).Stdout
	var ids []struct{}
	if err := json.Unmarshal([]byte(out), &ids); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return len(ids)
}

// TestUnwrapWithMissingDirectory checks that if unwrap cannot write the SecretID, it fails
// before consuming the single-use wrapping token, so that a retry can succeed.
func TestUnwrapWithMissingDirectory(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	credentials := filepath.Join(m.dir, "credentials")
	wrappingToken := m.secretID(t, "new", "--for", "app2").Want(t, 0).Stdout
	if err := os.Rename(credentials, filepath.Join(m.dir, "moved")); err != nil {
		t.Fatal(err)
	}
	m.unwrap(t, wrappingToken).Want(t, 1)
	if err := os.Mkdir(credentials, 0o700); err != nil {
		t.Fatal(err)
	}
	m.unwrap(t, wrappingToken).Want(t, 0) // unwrap does not need a role_id file
}

// TestSecretIDSlips checks the responses of Vault by which the commands notice the wrong role.
func TestSecretIDSlips(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	const roles = "auth/logins/signet/role/"
	m.vault.Must(t, http.MethodPost, roles+"signet-keeper", map[string]any{"token_ttl": "1h"})
	client, err := hashicorp.NewClient(&hashicorp.Config{Address: m.vault.Addr})
	if err != nil {
		t.Fatal(err)
	}
	client.SetToken(m.vault.RootToken)
	client.SetWrappingLookupFunc(func(string, string) string { return "1h" })
	wrapped, err := client.Logical().WriteWithContext(t.Context(), roles+"signet-keeper/secret-id", nil)
	if err != nil {
		t.Fatal(err)
	}
	m.unwrap(t, wrapped.WrapInfo.Token).Want(t, 1, "can still be used")
	m.vault.Must(t, http.MethodPost, "sys/wrapping/unwrap", map[string]string{"token": wrapped.WrapInfo.Token})

	revoke := func() harness.Result { return m.secretID(t, "revoke", "--logins", "--yes") }
	testutil.WriteFile(t, filepath.Join(m.dir, "credentials", "role_id"), "another")
	revoke().Want(t, 1, "RoleID is not that of")

	path := filepath.Join(m.dir, "signet.yaml")
	config := string(testutil.ReadFile(t, path))
	testutil.WriteFile(t, path, "name: shop\n"+config)
	revoke().Want(t, 1, "shop-issuer does not exist")

	testutil.WriteFile(t, path, strings.Replace(config, "logins/signet", "approle", 1))
	revoke().Want(t, 1, "the role could not be read") // the policy covers only the right mount
	m.token = m.vault.RootToken
	revoke().Want(t, 1, "signet-issuer does not exist")
}

// TestSecretIDWithWrongRoleID configures this host with the RoleID of a different role. The
// `new` and `unwrap` subcommands must both fail and keep the old SecretID, and `new` must
// also revoke the SecretID that it created.
func TestSecretIDWithWrongRoleID(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	roleIDFile := filepath.Join(m.dir, "credentials", "role_id")
	secretIDFile := filepath.Join(m.dir, "credentials", "secret_id")
	roleID := testutil.ReadFile(t, roleIDFile)
	secretID := testutil.ReadFile(t, secretIDFile)
	wrappingToken := m.secretID(t, "new", "--for", "app2").Want(t, 0).Stdout
	countBefore := m.countSecretIDs(t)

	m.vault.Must(t, http.MethodPost, "auth/logins/signet/role/own", map[string]string{"role_id": "own-role"})
	testutil.WriteFile(t, roleIDFile, "own-role")
	for command, stdin := range map[string]string{"new": "", "unwrap": wrappingToken} {
		m.run(t, stdin, "vault", "secret-id", command).Want(t, 1, "rejected a login with the new SecretID and the RoleID")
		if !bytes.Equal(testutil.ReadFile(t, secretIDFile), secretID) {
			t.Errorf("%s replaced the SecretID", command)
		}
	}
	testutil.WriteFile(t, roleIDFile, roleID)
	if got := m.countSecretIDs(t); got != countBefore {
		t.Errorf("got %d SecretIDs, want %d: `new` did not revoke the one it created", got, countBefore)
	}
}

// TestSecretIDWithClosedStdout checks that `secret-id new --for` fails and revokes the new
// SecretID if it cannot print the wrapping token.
func TestSecretIDWithClosedStdout(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	countBefore := m.countSecretIDs(t)
	reader, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := reader.Close(); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), harness.SignetBinary(t), "vault", "secret-id", "new", "--for", "app2")
	cmd.Dir, cmd.Stdout = m.dir, pipe
	cmd.Env = []string{"HOME=" + m.dir, "VAULT_TOKEN=" + m.token}
	commandErr := cmd.Run()
	if err := pipe.Close(); err != nil {
		t.Fatal(err)
	}
	if commandErr == nil {
		t.Error("the command succeeded even though it could not print the wrapping token")
	}
	if got := m.countSecretIDs(t); got != countBefore {
		t.Errorf("got %d SecretIDs, want %d", got, countBefore)
	}
}
