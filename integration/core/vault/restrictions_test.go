package vault_test

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
)

// The tests in this file cover restrictions that a Vault team puts on Signet's AppRole.

const customRole = "auth/logins/signet/role/signet-issuer"

func (m *customMounts) installedSecretID(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(string(testutil.ReadFile(t, filepath.Join(m.dir, "credentials", "secret_id"))))
}

// adminShell returns a function that runs a shell command with the Vault CLI and a root token.
func (m *customMounts) adminShell(t *testing.T) func(command string) string {
	t.Helper()
	binDir := t.TempDir()
	harness.InstallVaultCommand(t, binDir)
	return func(command string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
		cmd.Env = []string{"PATH=" + binDir + ":" + os.Getenv("PATH"), "VAULT_ADDR=" + m.vault.Addr, "VAULT_TOKEN=" + m.vault.RootToken}
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
		return string(out)
	}
}

// `secret-id revoke` must fail exactly if a token survives, and its remedy must work.
func TestRevokeBatchTokens(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	admin := m.adminShell(t)

	for _, c := range []struct {
		mount, role string
		batch       bool
	}{
		{"service", "batch", false},
		{"default-service", "default", false},
		{"default-batch", "service", false},
		{"default-batch", "default", true},
		{"default-service", "batch", true},
		{"batch", "service", true},
	} {
		m.vault.Must(t, http.MethodPost, "sys/auth/logins/signet/tune", map[string]string{"token_type": c.mount})
		m.vault.Must(t, http.MethodPost, customRole, map[string]string{"token_type": c.role})
		token := m.login(t, m.installedSecretID(t))
		result := m.secretID(t, "revoke", "--logins", "--yes")

		if survived := m.tokenWorks(t, token); survived != c.batch {
			t.Fatalf("%+v: token survived = %t", c, survived)
		}
		if !c.batch {
			result.Want(t, 0)
			continue
		}
		result.Want(t, 1, "issues batch tokens")

		admin(regexp.MustCompile("vault delete [^`]*").FindString(result.Output()))
		if !m.tokenWorks(t, m.login(t, m.installedSecretID(t))) || m.tokenWorks(t, token) {
			t.Errorf("%+v: after the remedy, want only a new login's token to work", c)
		}
	}

	m.run(t, "", "vault", "check").Want(t, 3, "has a batch token", "existing batch tokens stay valid")
	m.secretID(t, "revoke", "--logins", "--dry-run").Want(t, 1, "issues batch tokens")
	m.secretID(t, "new", "--for", "app2").Want(t, 0)
	m.secretID(t, "revoke", "--for", "app2", "--yes").Want(t, 1, "issues batch tokens")
	if n := m.countSecretIDs(t); n != 1 {
		t.Errorf("got %d SecretIDs, want only this host's", n)
	}
}

func TestSecretIDWithLimitedUses(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	admin := m.adminShell(t)

	for _, c := range []struct {
		uses, code int
		want       string
	}{
		{1, 1, "allows only one login"},
		{2, 0, "has only 1 login left"},
	} {
		m.vault.Must(t, http.MethodPost, customRole, map[string]int{"secret_id_num_uses": c.uses})

		for name, rotate := range map[string]func() harness.Result{
			"new":       func() harness.Result { return m.secretID(t, "new") },
			"new --for": func() harness.Result { return m.unwrap(t, m.secretID(t, "new", "--for", "app2").Want(t, 0).Stdout) },
			"vault write": func() harness.Result {
				return m.unwrap(t, admin("vault write -f -wrap-ttl=1h "+customRole+"/secret-id"))
			},
		} {
			before := m.installedSecretID(t)
			rotate().Want(t, c.code, c.want, "secret_id_num_uses=0")

			after := m.installedSecretID(t)
			if replaced := after != before; replaced != (c.code == 0) {
				t.Errorf("%s, %d uses: replaced = %t", name, c.uses, replaced)
			}
			if m.login(t, after) == "" {
				t.Errorf("%s, %d uses: the installed SecretID does not work", name, c.uses)
			}
		}
	}
}

func TestSecretIDBoundToOtherAddresses(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	m.vault.Must(t, http.MethodPost, customRole, map[string]string{"secret_id_bound_cidrs": "192.0.2.0/24"})
	m.run(t, "", "vault", "check").Want(t, 3, "add that address to secret_id_bound_cidrs of "+customRole)
	m.secretID(t, "new").Want(t, 1, "does not accept the new SecretID from this host", "secret_id_bound_cidrs")
}

func TestSecretIDWithUselessToken(t *testing.T) {
	t.Parallel()
	m := newCustomMounts(t)
	before := m.installedSecretID(t)
	m.vault.Must(t, http.MethodPost, customRole, map[string]string{"token_bound_cidrs": "192.0.2.0/24"})

	// A SecretID is unwrapped on the host that is meant to use it.
	m.unwrap(t, m.secretID(t, "new", "--for", "app2").Want(t, 0).Stdout).Want(t, 1, "was left unchanged", "token_bound_cidrs")
	if m.installedSecretID(t) != before {
		t.Error("unwrap replaced the SecretID")
	}

	// A provisioning host may create the file for another host.
	out := m.secretID(t, "new").Want(t, 0, "warning: this host cannot use the new SecretID", "token_bound_cidrs", "--for HOST", "correct the role").Output()
	if strings.Contains(out, "operator.hcl") {
		t.Errorf("the output blames the operator's token:\n%s", out)
	}
	if after := m.installedSecretID(t); after == before || m.login(t, after) == "" {
		t.Error("the file does not hold a new, valid SecretID")
	}

	// A custom policy need not let the token look itself up.
	m.vault.Must(t, http.MethodPut, "sys/policies/acl/custom", map[string]string{
		"policy": `path "*" { capabilities = ["read"] } path "auth/*" { capabilities = ["deny"] }`,
	})
	m.vault.Must(t, http.MethodPost, customRole, map[string]string{"token_bound_cidrs": "", "token_policies": "custom"})
	if out := m.secretID(t, "new").Want(t, 0).Output(); strings.Contains(out, "cannot use") {
		t.Errorf("got a warning about a usable token:\n%s", out)
	}
}
