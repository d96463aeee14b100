package vault_test

import (
	"bytes"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestInitForAuditor checks that the audit host gets a working login, and no other host's secrets.
// integration/core/auditing runs the audit with that login.
func TestInitForAuditor(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "tar", "tar")
	const role = "auth/approle/role/signet-auditor"
	vault, dir, host := harness.NewVault(t), t.TempDir(), t.TempDir()
	vault.EnableAudit(t)
	harness.Command{VaultToken: vault.RootToken}.Run(t, "init", "--dir", dir,
		"--issuer", "http://"+harness.FreeAddr(t), "--vault", vault.Addr, "--redis", harness.NewRedis(t).Addr).Want(t, 0)
	configFile := filepath.Join(dir, "signet.yaml")
	ownConfig := bytes.ReplaceAll(testutil.ReadFile(t, configFile), []byte(vault.Addr), []byte(newLaggingStandby(t, vault, true).URL))
	testutil.WriteFile(t, configFile, ownConfig)
	pack := func(policy string) harness.Result {
		vault.Must(t, http.MethodPut, "sys/policies/acl/setup", map[string]string{"policy": policy})
		return harness.Command{VaultToken: vault.NewToken(t, "setup")}.Run(t, "init", "--dir", dir, "--for", "auditor")
	}

	// If the setup policy lacks the rule for the role, the error must spell it out.
	policy := doctest.Read(t, "deploy/vault/operator.hcl").Text
	rule := regexp.MustCompile(`path "` + role + `" \{[^}]*\}`)
	incomplete := rule.ReplaceAllString(policy, "")
	denied := pack(incomplete).Want(t, 1, "nothing was changed", "operator.hcl")
	if status, _ := vault.Do(t, vault.RootToken, http.MethodGet, role, nil); status != http.StatusNotFound || denied.Stdout != "" {
		t.Errorf("got status %d for the role and %d bytes of output, want neither a role nor an archive", status, len(denied.Stdout))
	}
	packed := pack(incomplete+rule.FindString(denied.Stderr)).Want(t, 0, "created      role           "+role, "created      SecretID")

	shell := harness.Command{Program: "sh", Dir: host, Env: []string{"ARCHIVE=" + testutil.TempFile(t, "auditor.tar", packed.Stdout)}}
	const wantFiles = "./auditor/.gitignore\n./auditor/role_id\n./auditor/secret_id\n./signet.yaml\n"
	if got := shell.Run(t, "-ec", `tar -xmf "$ARCHIVE"; find . -type f | LC_ALL=C sort`).Want(t, 0).Stdout; got != wantFiles {
		t.Errorf("got the files\n%swant\n%s", got, wantFiles)
	}
	credential := func(name string) string {
		return strings.TrimSpace(string(testutil.ReadFile(t, filepath.Join(host, "auditor", name))))
	}
	token := vault.Login(t, credential("role_id"), credential("secret_id"))
	for path, want := range map[string]int{"sys/audit-hash/file": http.StatusOK, "transit/sign/signet-es256": http.StatusForbidden} {
		if got, _ := vault.Do(t, token, http.MethodPost, path, map[string]any{"input": "eA==", "key_version": 1}); got != want {
			t.Errorf("%s: got status %d, want %d", path, got, want)
		}
	}
	if strings.Contains(packed.Stderr, credential("secret_id")) {
		t.Error("the SecretID was printed")
	}
	if !bytes.Equal(testutil.ReadFile(t, configFile), ownConfig) {
		t.Error("this host's configuration was changed")
	}
	if got := bytes.Count(testutil.ReadFile(t, filepath.Join(dir, "records/issuance.jsonl.commands")), []byte("--for=auditor")); got != 2 {
		t.Errorf("got %d records, want one for each attempt", got)
	}
	for _, command := range [][]string{{"check"}, {"vault", "check"}} {
		harness.Command{Dir: host}.Run(t, command...).Want(t, 3, "run the command on a replica's host")
	}

	// An existing role is left alone.
	if out := pack(policy).Want(t, 0, "present      role", "signet.yaml.new").Stderr; strings.Contains(out, "warning") {
		t.Errorf("unexpected warning:\n%s", out)
	}
	vault.Must(t, http.MethodPost, role, map[string]string{"token_policies": "signet-auditor,extra"})
	pack(policy).Want(t, 1, "the role has the policies", "extra")
	if got := fmt.Sprint(vault.Must(t, http.MethodGet, role, nil)); !strings.Contains(got, "extra") {
		t.Errorf("the role was overwritten: %s", got)
	}

	vault.Must(t, http.MethodDelete, "sys/auth/approle", nil)
	pack(policy).Want(t, 1, "vault auth enable -path=approle approle")
}
