package integration_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"signet/integration"
	"signet/testutil/filetest"
)

// customMounts is a Vault with transit and AppRole at non-default paths, and a signet.yaml
// for it. The Vault address has a trailing slash, which Signet must accept as Vault's CLI does.
type customMounts struct {
	vault *integration.Vault
	dir   string // holds signet.yaml and this host's credentials/
	token string // Vault token with the policy in deploy/vault/operator.hcl
}

// newCustomMounts runs signet vault init. The configured Redis address is a dummy, because
// the commands under test do not use Redis.
func newCustomMounts(t *testing.T) *customMounts {
	t.Helper()
	integration.OnlyOn(t, integration.Process, integration.Docker) // other tests use the default names in Vault too
	m := &customMounts{vault: integration.NewVault(t), dir: t.TempDir()}
	m.vault.EnableAudit(t) // otherwise signet vault check reports a finding
	// Adapt operator.hcl to the custom paths.
	policy := string(filetest.Read(t, filepath.Join(integration.Root(), "deploy", "vault", "operator.hcl")))
	policy = strings.NewReplacer("auth/approle", "auth/logins/signet", "sys/mounts/transit", "sys/mounts/signing", `"transit/`, `"signing/`).Replace(policy)
	m.vault.Must(t, http.MethodPut, "sys/policies/acl/operator", map[string]any{"policy": policy})
	m.token = m.vault.NewToken(t, "operator")
	filetest.Write(t, filepath.Join(m.dir, "signet.yaml"), `issuer: https://tokens.example.com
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
func (m *customMounts) run(t *testing.T, stdin string, args ...string) integration.Result {
	t.Helper()
	result := integration.Command{VaultToken: m.token, Dir: m.dir, Stdin: stdin}.Run(t, args...)
	secretID, err := os.ReadFile(filepath.Join(m.dir, "credentials", "secret_id"))
	if err == nil && strings.Contains(result.Output(), strings.TrimSpace(string(secretID))) {
		t.Errorf("signet %s printed the SecretID", strings.Join(args, " "))
	}
	return result
}

// secretID runs a subcommand of `signet vault secret-id`.
func (m *customMounts) secretID(t *testing.T, args ...string) integration.Result {
	t.Helper()
	return m.run(t, "", append([]string{"vault", "secret-id"}, args...)...)
}

// unwrap runs signet vault secret-id unwrap, which redeems a wrapping token from
// secret-id new --for HOST and writes the SecretID to the configured file.
func (m *customMounts) unwrap(t *testing.T, wrappingToken string) integration.Result {
	t.Helper()
	return m.run(t, wrappingToken, "vault", "secret-id", "unwrap")
}

// login authenticates with secretID and this host's RoleID. It returns the token, or "" if
// Vault rejects the credentials.
func (m *customMounts) login(t *testing.T, secretID string) (token string) {
	t.Helper()
	roleID := strings.TrimSpace(string(filetest.Read(t, filepath.Join(m.dir, "credentials", "role_id"))))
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

// TestSecretIDs exercises signet vault secret-id under operator.hcl. It rotates this host's
// SecretID, creates and revokes one for another host, and revokes all Vault tokens.
func TestSecretIDs(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	file := filepath.Join(m.dir, "credentials", "secret_id")
	readSecretID := func() string { t.Helper(); return strings.TrimSpace(string(filetest.Read(t, file))) }

	// `new` replaces the SecretID and preserves the file's mode.
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	oldSecretID := readSecretID()
	oldLogin := m.login(t, oldSecretID)
	created := m.secretID(t, "new").Want(t, 0)
	if info, err := os.Stat(file); err != nil || info.Mode() != 0o640 {
		t.Errorf("after `new`: Stat = %v, %v; want mode 0640", info, err)
	}
	newLogin := m.login(t, readSecretID())
	if readSecretID() == oldSecretID || newLogin == "" {
		t.Error("the file does not contain a new, valid SecretID")
	}

	// The command that `new` prints revokes the old SecretID and its tokens.
	oldAccessor := regexp.MustCompile(`--accessor (\S+)`).FindStringSubmatch(created.Output())
	if oldAccessor == nil {
		t.Fatalf("output has no command to revoke the old SecretID:\n%s", created.Output())
	}
	m.secretID(t, "revoke", "--accessor", oldAccessor[1], "--yes").Want(t, 0)
	if m.login(t, oldSecretID) != "" || m.tokenWorks(t, oldLogin) {
		t.Error("the revoked SecretID or its token still works")
	}
	if !m.tokenWorks(t, newLogin) {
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
	listed := m.secretID(t, "list", "-o", "json").Want(t, 0).Stdout
	if err := json.Unmarshal([]byte(listed), &ids); err != nil {
		t.Fatalf("%v: %s", err, listed)
	}
	if len(ids) != 2 || !ids[0].ThisHost || ids[1].ThisHost || ids[1].Host != "app2" {
		t.Fatalf("want the SecretIDs of this host and app2, got %s", listed)
	}
	m.secretID(t, "revoke", "--accessor", ids[0].Accessor, "--yes").Want(t, 1, "this host uses SecretID")
	m.unwrap(t, wrappingToken).Want(t, 0) // this host stands in for app2
	app2Login := m.login(t, readSecretID())
	if app2Login == "" {
		t.Error("app2's SecretID does not work")
	}
	m.unwrap(t, wrappingToken).Want(t, 1, "was already used")

	// `revoke --for` revokes a lost host's access.
	m.secretID(t, "new").Want(t, 0) // replace app2's SecretID with one for this host
	m.secretID(t, "revoke", "--for", "app2", "--yes").Want(t, 0, "No SecretID is left for app2: replicas there cannot log in")
	if m.tokenWorks(t, app2Login) {
		t.Error("app2's token still works")
	}

	// `revoke --logins` revokes tokens but not SecretIDs.
	login := m.login(t, readSecretID())
	m.secretID(t, "revoke", "--logins", "--yes").Want(t, 0)
	if m.tokenWorks(t, login) {
		t.Error("a token still works after --logins")
	}
	if m.login(t, readSecretID()) == "" {
		t.Error("the SecretID does not work after --logins")
	}
}

// TestTransitMountChange changes transit_mount while the keys are still at the old path.
// signet vault init must refuse to create new keys and suggest the vault command that moves
// the mount, after which the ring must have its original keys.
func TestTransitMountChange(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	before := m.vault.Must(t, http.MethodGet, "signing/keys/signet-es256", nil)
	config := filepath.Join(m.dir, "signet.yaml")
	filetest.Write(t, config, strings.Replace(string(filetest.Read(t, config)), "transit_mount: signing", "transit_mount: tokens", 1))
	m.token = m.vault.RootToken // operator.hcl cannot move mounts
	// --narrow-policies permits dropping the old paths, but not creating new keys.
	const move = "vault secrets move signing/ tokens/"
	m.run(t, "", "vault", "init", "--narrow-policies").Want(t, 1, "`"+move+"`")
	programs := t.TempDir()
	installVaultCommand(t, programs)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", move)
	cmd.Env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"), "VAULT_ADDR="+m.vault.Addr, "VAULT_TOKEN="+m.token)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	m.run(t, "", "vault", "init", "--narrow-policies").Want(t, 0)
	m.run(t, "", "vault", "check").Want(t, 0)
	if after := m.vault.Must(t, http.MethodGet, "tokens/keys/signet-es256", nil); !reflect.DeepEqual(before["keys"], after["keys"]) {
		t.Errorf("got key %v, want the original %v", after, before)
	}
}

// countSecretIDs returns the number of SecretIDs of the issuer role.
func (m *customMounts) countSecretIDs(t *testing.T) int {
	t.Helper()
	listed := m.secretID(t, "list", "-o", "json").Want(t, 0).Stdout
	var ids []struct{}
	if err := json.Unmarshal([]byte(listed), &ids); err != nil {
		t.Fatalf("%v: %s", err, listed)
	}
	return len(ids)
}

// TestUnwrapWithMissingDirectory checks that unwrap fails before spending the single-use
// wrapping token if it cannot write the SecretID, so that a retry succeeds.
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
	m.unwrap(t, wrappingToken).Want(t, 0) // does not need a role_id file
}

// TestSecretIDWithWrongRoleID gives this host another role's RoleID. Both new and unwrap must
// fail and keep the old SecretID, and new must revoke the SecretID it created.
func TestSecretIDWithWrongRoleID(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	roleIDFile := filepath.Join(m.dir, "credentials", "role_id")
	secretIDFile := filepath.Join(m.dir, "credentials", "secret_id")
	roleID := filetest.Read(t, roleIDFile)
	secretID := filetest.Read(t, secretIDFile)
	wrappingToken := m.secretID(t, "new", "--for", "app2").Want(t, 0).Stdout
	countBefore := m.countSecretIDs(t)

	m.vault.Must(t, http.MethodPost, "auth/logins/signet/role/own", map[string]string{"role_id": "own-role"})
	filetest.Write(t, roleIDFile, "own-role")
	for command, stdin := range map[string]string{"new": "", "unwrap": wrappingToken} {
		m.run(t, stdin, "vault", "secret-id", command).Want(t, 1, "rejected the new SecretID with the RoleID")
		if !bytes.Equal(filetest.Read(t, secretIDFile), secretID) {
			t.Errorf("%s replaced the SecretID", command)
		}
	}
	filetest.Write(t, roleIDFile, roleID)
	if got := m.countSecretIDs(t); got != countBefore {
		t.Errorf("got %d SecretIDs, want %d: `new` did not revoke the one it created", got, countBefore)
	}
}

// TestSecretIDWithClosedStdout checks that new --for fails and revokes the SecretID if it
// cannot deliver the wrapping token.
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
	cmd := exec.CommandContext(t.Context(), integration.SignetBinary(t), "vault", "secret-id", "new", "--for", "app2")
	cmd.Dir, cmd.Stdout = m.dir, pipe
	cmd.Env = []string{"HOME=" + m.dir, "VAULT_TOKEN=" + m.token}
	commandErr := cmd.Run()
	if err := pipe.Close(); err != nil {
		t.Fatal(err)
	}
	if commandErr == nil {
		t.Error("got no error although the wrapping token was not delivered")
	}
	if got := m.countSecretIDs(t); got != countBefore {
		t.Errorf("got %d SecretIDs, want %d", got, countBefore)
	}
}
