package auditing_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

const (
	tenantNamespace = "org/team"
	wrappingToken   = `wrapping_token: +(\S+)` // in the output of the Vault CLI
)

// A tenant is a team that runs Signet in one namespace of another team's OpenBao.
type tenant struct {
	vault       *harness.Vault
	dir, issuer string
}

// TestOpenBaoTenant follows docs/deploy/shared-vault.md from the ticket to the report. Until the
// report is written, Signet gets no token from the root namespace.
func TestOpenBaoTenant(t *testing.T) {
	harness.OnlyOnOpenBao(t)
	t.Parallel()
	harness.NeedProgram(t, "jq", "jq")
	guide := doctest.Read(t, "docs/deploy/shared-vault.md")
	team := &tenant{vault: harness.NewVault(t), dir: t.TempDir(), issuer: "http://" + harness.FreeAddr(t)}
	team.vault.EnableAudit(t)
	harness.InstallVaultCommand(t, team.dir)
	team.askVaultTeam(t, "vault namespace create org; vault namespace create -namespace=org team")
	team.askVaultTeam(t, guide.BlockWith(t, "X-Correlation-Id"))
	team.install(t)

	auditor := team.withPolicy(t, "signet-auditor")
	auditor.Run(t, "vault", "check").Want(t, exitClean, "audit devices were not checked", "log_raw")
	revoked := team.withPolicy(t, "signet-auditor")
	team.askVaultTeam(t, "vault token revoke -namespace="+tenantNamespace+" "+revoked.VaultToken)
	revoked.Run(t, "vault", "check").Want(t, exitFindings, "audit devices were not checked")
	auditor.Run(t, "init", "--dir", "forgotten", "--issuer", team.issuer, "--vault", team.vault.Addr, "--redis", harness.NewRedis(t).Addr).
		Want(t, 1, "set VAULT_NAMESPACE")

	since := "--since=" + time.Now().Format(time.RFC3339Nano)
	token := team.issueToken(t)
	log := "--vault-log=" + team.exportLog(t)
	auditor.Run(t, "audit", "reconcile", log, since).Want(t, exitClean, `no entry from the root namespace or the namespace "org"`)
	auditor.Run(t, "audit", "report", log, since, "--reconcile", "--out", "report.html").Want(t, exitClean)
	if report := string(testutil.ReadFile(t, filepath.Join(team.dir, "report.html"))); !strings.Contains(report, "no entry from the root namespace") {
		t.Error("the log has no ancestor's entries, but the report does not say so")
	}

	// Tracing needs one of the two remedies that its error names.
	auditor.Run(t, "audit", "trace", log, token).Want(t, 1, "team that runs Vault", "--dedicated-mount")
	reply := team.askVaultTeam(t, guide.BlockWith(t, "sys/audit-hash"))
	secretID := team.askVaultTeam(t, guide.BlockWith(t, "vault unwrap",
		"AUDITOR_WRAPPING_TOKEN", submatches(t, wrappingToken, reply, 1)[0], "https://vault.example.com:8200", team.vault.Addr))
	login := team.askVaultTeam(t, "vault write -field=token auth/approle/login role_id="+submatches(t, `role_id +(\S+)`, reply, 1)[0]+" secret_id="+secretID)
	rootAuditor := harness.Command{Dir: team.dir, VaultToken: strings.TrimSpace(login)}
	rootAuditor.Run(t, "audit", "trace", log, token).Want(t, exitClean, "SIGNED")

	// The message's filter adds the ancestors' entries, but not those of another tenant.
	team.askVaultTeam(t, "vault namespace create -namespace=org other; vault secrets list -namespace=org/other")
	export := team.askVaultTeam(t, guide.BlockWith(t, "jq ", "audit.log", "'"+team.vault.AuditLog(t)+"'"))
	for path, want := range map[string]bool{"org/": true, "sys/namespaces/org": true, "org/other/": false} {
		if got := strings.Contains(export, `"path":"`+path+`"`); got != want {
			t.Errorf("the export has the path %s: got %t, want %t", path, got, want)
		}
	}
	rootAuditor.Run(t, "audit", "reconcile", "--vault-log", testutil.TempFile(t, "export.log", export), since).Want(t, exitClean)

	team.askVaultTeam(t, "vault policy write -namespace="+tenantNamespace+" signet-operator - <<'EOF'\n"+doctest.Read(t, "deploy/vault/operator.hcl").Text+"EOF")
	team.withPolicy(t, "signet-operator").Run(t, "vault", "init", "--dedicated-mount").Want(t, 0)
	token = team.issueToken(t)
	auditor.Run(t, "audit", "trace", "--vault-log", team.exportLog(t), token).Want(t, exitClean, "SIGNED")
}

// askVaultTeam runs script with the root token, starting in the root namespace.
func (team *tenant) askVaultTeam(t *testing.T, script string) string {
	t.Helper()
	return harness.Command{
		Program:    "sh",
		Dir:        team.dir,
		VaultToken: team.vault.RootToken,
		Env:        []string{"VAULT_ADDR=" + team.vault.Addr, "PATH=" + team.dir + ":" + os.Getenv("PATH")},
	}.Run(t, "-ec", script).Want(t, 0).Stdout
}

// withPolicy returns a command that has a new token from the tenant's namespace.
func (team *tenant) withPolicy(t *testing.T, policy string) harness.Command {
	t.Helper()
	token := team.askVaultTeam(t, "vault token create -field=token -namespace="+tenantNamespace+" -policy="+policy)
	return harness.Command{Dir: team.dir, VaultToken: strings.TrimSpace(token)}
}

// install sets up Signet with both kinds of ticket, and without a Vault token.
func (team *tenant) install(t *testing.T) {
	t.Helper()
	ticket := harness.Command{Dir: team.dir, Env: []string{"VAULT_NAMESPACE=" + tenantNamespace}}.
		Run(t, "init", "--ticket", "--issuer", team.issuer, "--vault", team.vault.Addr, "--redis", harness.NewRedis(t).Addr).Want(t, 0)
	testutil.WriteFile(t, filepath.Join(team.dir, "client-secret"), submatches(t, `only once\):\s+(\S+)`, ticket.Stderr, 1)[0])
	config := filepath.Join(team.dir, "signet.yaml")
	withoutOps := regexp.MustCompile(`(?m)^ops:.*`).ReplaceAll(testutil.ReadFile(t, config), nil)
	testutil.WriteFile(t, config, fmt.Sprintf("%s\nops: {address: %q}\n", withoutOps, harness.FreeAddr(t)))

	unwrap := func(token string, keeper bool) {
		harness.Command{Dir: team.dir, Stdin: token}.Run(t, "vault", "secret-id", "unwrap", fmt.Sprint("--keeper=", keeper)).Want(t, 0)
	}
	// The Vault team may have been working in another namespace.
	const elsewhere = "export BAO_NAMESPACE=org\n"
	response := team.askVaultTeam(t, elsewhere+ticket.Stdout)
	for i, dir := range []string{"credentials", "keeper"} {
		testutil.WriteFile(t, filepath.Join(team.dir, dir, "role_id"), submatches(t, `role_id +(\S+)`, response, 2)[i])
		unwrap(submatches(t, wrappingToken, response, 2)[i], dir == "keeper")
	}

	ticket = harness.Command{Dir: team.dir}.Run(t, "init", "--ticket", "--for", "replica", "--host", "app2").Want(t, 0)
	response = team.askVaultTeam(t, elsewhere+submatches(t, `(vault write .*)`, ticket.Stderr, 1)[0])
	unwrap(submatches(t, wrappingToken, response, 1)[0], false)
}

// issueToken runs a replica until it has issued one token.
func (team *tenant) issueToken(t *testing.T) string {
	t.Helper()
	replica := harness.StartChild(t, "signet", harness.SignetBinary(t), "serve", "--config", filepath.Join(team.dir, "signet.yaml"))
	defer replica.Stop(t)
	var token string
	harness.Eventually(t, time.Minute, "a token", func() bool {
		token = harness.Command{Dir: team.dir}.Run(t, "token", "--issuer", team.issuer, "--client", "app", "--client-secret-file", "client-secret").Stdout
		return token != ""
	})
	return strings.TrimSpace(token)
}

// exportLog returns the path of a file with only the tenant's entries of the audit log.
func (team *tenant) exportLog(t *testing.T) string {
	t.Helper()
	var export strings.Builder
	for line := range strings.Lines(string(testutil.ReadFile(t, team.vault.AuditLog(t)))) {
		var entry struct {
			Request struct{ Namespace struct{ Path string } }
		}
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Fatal(err)
		}
		if entry.Request.Namespace.Path == tenantNamespace+"/" {
			export.WriteString(line)
		}
	}
	return testutil.TempFile(t, "team.log", export.String())
}

// submatches returns the first group of each match of pattern, which must match n times.
func submatches(t *testing.T, pattern, text string, n int) (groups []string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		groups = append(groups, match[1])
	}
	if len(groups) != n {
		t.Fatalf("got %d matches of %s, want %d:\n%s", len(groups), pattern, n, text)
	}
	return groups
}
