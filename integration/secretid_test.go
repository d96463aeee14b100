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

// customMounts is a Vault in which transit and AppRole are not mounted at their default paths, and
// a host with a signet.yaml for it. Vault's address in signet.yaml ends in a slash, because Signet
// must accept that as Vault's own commands do.
type customMounts struct {
	vault *integration.Vault
	dir   string // contains signet.yaml, and the credentials of this host in credentials/
	token string // a Vault token with the rights of deploy/vault/operator.hcl
}

// newCustomMounts prepares the Vault with `signet vault init`. No Redis runs at the address in
// signet.yaml, because the commands of these tests need none.
func newCustomMounts(t *testing.T) *customMounts {
	t.Helper()
	integration.OnlyOn(t, integration.Process, integration.Docker) // other tests use the default names in Vault too
	m := &customMounts{vault: integration.NewVault(t), dir: t.TempDir()}
	m.vault.EnableAudit(t) // or `signet vault check` would report that nobody can tell what was signed
	// operator.hcl contains the default paths. Replace them by the paths of this Vault.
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

// run runs a command of signet with the given standard input. It fails the test if the command prints the
// secret id of this host.
func (m *customMounts) run(t *testing.T, stdin string, args ...string) integration.Result {
	t.Helper()
	result := integration.Command{VaultToken: m.token, Dir: m.dir, Stdin: stdin}.Run(t, args...)
	secretID, err := os.ReadFile(filepath.Join(m.dir, "credentials", "secret_id"))
	if err == nil && strings.Contains(result.Output(), strings.TrimSpace(string(secretID))) {
		t.Errorf("signet %s prints the secret id", strings.Join(args, " "))
	}
	return result
}

// secretID runs a subcommand of `signet vault secret-id`.
func (m *customMounts) secretID(t *testing.T, args ...string) integration.Result {
	t.Helper()
	return m.run(t, "", append([]string{"vault", "secret-id"}, args...)...)
}

// unwrap runs `signet vault secret-id unwrap`, which exchanges the token that `secret-id new --for HOST`
// has printed for the secret id, and writes the secret id into the file that signet.yaml names.
func (m *customMounts) unwrap(t *testing.T, wrappingToken string) integration.Result {
	t.Helper()
	return m.run(t, wrappingToken, "vault", "secret-id", "unwrap")
}

// login logs in with a secret id and the role id of this host. It returns the token, or "" if
// Vault refuses the login.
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

// TestSecretIDs runs the commands of `signet vault secret-id` with the rights of operator.hcl. It
// replaces the secret id of this host, makes a secret id for another host, revokes the other host's
// access, and revokes all logins.
func TestSecretIDs(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	file := filepath.Join(m.dir, "credentials", "secret_id")
	readSecretID := func() string { t.Helper(); return strings.TrimSpace(string(filetest.Read(t, file))) }

	// `new` replaces the secret id in the file, and keeps the mode of the file.
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	oldSecretID := readSecretID()
	oldLogin := m.login(t, oldSecretID)
	made := m.secretID(t, "new").Want(t, 0)
	if info, err := os.Stat(file); err != nil || info.Mode() != 0o640 {
		t.Errorf("the file after `new`: %v, %v", info, err)
	}
	newLogin := m.login(t, readSecretID())
	if readSecretID() == oldSecretID || newLogin == "" {
		t.Error("the file has no new secret id that works")
	}

	// The command that `new` prints revokes the old secret id and its logins.
	oldAccessor := regexp.MustCompile(`--accessor (\S+)`).FindStringSubmatch(made.Output())
	if oldAccessor == nil {
		t.Fatalf("no command that revokes the old secret id:\n%s", made.Output())
	}
	m.secretID(t, "revoke", "--accessor", oldAccessor[1], "--yes").Want(t, 0)
	if m.login(t, oldSecretID) != "" || m.tokenWorks(t, oldLogin) {
		t.Error("the revoked secret id still works, or its login")
	}
	if !m.tokenWorks(t, newLogin) {
		t.Error("the login with the new secret id was revoked too")
	}

	// `new --for` makes a secret id for another host, and prints a wrapping token. That host can
	// exchange the token for the secret id once.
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
		t.Fatalf("want the secret ids of this host and of app2: %s", listed)
	}
	m.secretID(t, "revoke", "--accessor", ids[0].Accessor, "--yes").Want(t, 1, "this host uses the secret id")
	m.unwrap(t, wrappingToken).Want(t, 0) // writes the secret id into this host's file, as app2 would into its own
	app2Login := m.login(t, readSecretID())
	if app2Login == "" {
		t.Error("the secret id of app2 does not work")
	}
	m.unwrap(t, wrappingToken).Want(t, 1, "was used before")

	// `revoke --for` ends the access of a lost host.
	m.secretID(t, "new").Want(t, 0) // replaces app2's secret id in the file by one of this host
	m.secretID(t, "revoke", "--for", "app2", "--yes").Want(t, 0, "No secret id is left for app2: replicas there cannot log in")
	if m.tokenWorks(t, app2Login) {
		t.Error("the login of app2 still works")
	}

	// `revoke --logins` ends logins, but no secret id.
	login := m.login(t, readSecretID())
	m.secretID(t, "revoke", "--logins", "--yes").Want(t, 0)
	if m.tokenWorks(t, login) {
		t.Error("after `--logins` a login still works")
	}
	if m.login(t, readSecretID()) == "" {
		t.Error("after `--logins` the secret id does not work")
	}
}

// TestAnotherMount changes transit_mount in a configuration whose keys exist already, at the old
// path. `signet vault init` must refuse to make new keys at the new path, and name the command of
// Vault that moves the old keys there. After that command the ring must have the same keys as
// before.
func TestAnotherMount(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	before := m.vault.Must(t, http.MethodGet, "signing/keys/signet-es256", nil)
	config := filepath.Join(m.dir, "signet.yaml")
	filetest.Write(t, config, strings.Replace(string(filetest.Read(t, config)), "transit_mount: signing", "transit_mount: tokens", 1))
	m.token = m.vault.RootToken // operator.hcl does not allow to move mounts
	// --narrow-policies allows the command to remove the old paths from the policies. Even so, the command
	// must not make new keys.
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
		t.Errorf("the key is %v, want the one before, %v", after, before)
	}
}

// countSecretIDs returns how many secret ids the role of the replicas has.
func (m *customMounts) countSecretIDs(t *testing.T) int {
	t.Helper()
	listed := m.secretID(t, "list", "-o", "json").Want(t, 0).Stdout
	var ids []struct{}
	if err := json.Unmarshal([]byte(listed), &ids); err != nil {
		t.Fatalf("%v: %s", err, listed)
	}
	return len(ids)
}

// TestSecretIDNotWritten runs `unwrap` while the directory for the secret id is missing. The
// wrapping token can be used only once. So the command must fail before it uses the token, and
// succeed with the same token when the directory exists.
func TestSecretIDNotWritten(t *testing.T) {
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
	m.unwrap(t, wrappingToken).Want(t, 0) // needs no role_id in the new directory
}

// TestSecretIDOfAnotherRole gives this host the role id of another AppRole. `new` and `unwrap` get
// secret ids of Signet's role, which do not work together with that role id. Both commands must
// fail, and leave the old secret id in the file. `new` must also revoke the secret id that it has
// made.
func TestSecretIDOfAnotherRole(t *testing.T) {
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
		m.run(t, stdin, "vault", "secret-id", command).Want(t, 1, "another role")
		if !bytes.Equal(filetest.Read(t, secretIDFile), secretID) {
			t.Errorf("%s replaced the secret id", command)
		}
	}
	filetest.Write(t, roleIDFile, roleID)
	if got := m.countSecretIDs(t); got != countBefore {
		t.Errorf("%d secret ids, want %d: `new` did not revoke the one that it had made", got, countBefore)
	}
}

// TestSecretIDForNobody closes the standard output of `new --for`, so that nobody gets the token
// for the new secret id. The command must fail, and revoke the secret id.
func TestSecretIDForNobody(t *testing.T) {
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
		t.Error("no error, though nobody has the token")
	}
	if got := m.countSecretIDs(t); got != countBefore {
		t.Errorf("%d secret ids, want %d", got, countBefore)
	}
}
