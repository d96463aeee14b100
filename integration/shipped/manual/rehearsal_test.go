package manual

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// TestRehearsal follows "Rehearse a finding". Exact times replace the guide's minutes.
func TestRehearsal(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "coreutils", "base64")
	harness.OnlyOn(t, harness.Process)
	section := doctest.Read(t, "docs/audit/hosts.md").Section(t, "Rehearse a finding")
	section.Text = withoutRoot.Replace(section.Text)
	stack := harness.New(t, &harness.Options{
		Audit:      true,
		RetryOn503: true,
		Rings:      []harness.Ring{{Name: signingKey, Algorithm: "ES256"}, {Name: "signet-hs256", Algorithm: "HS256"}},
	})
	auditHost := newAuditHost(t, stack)
	byRole := logInAsAdministrator(t, stack.Vault)
	// mark returns the time, and extends both logs beyond it.
	mark := func(t *testing.T) string {
		t.Helper()
		now := time.Now().UTC().Format(time.RFC3339Nano)
		stack.Signet(0).ClientCredentials(t, stack.Demo)
		return now
	}

	for name, c := range map[string]struct{ token, path, sender string }{
		"through a role":    {byRole, "sign/signet-es256", "a manually created Vault token"},
		"with a root token": {stack.Vault.RootToken, "sign/signet-es256", "a root token"},
		"with HS256":        {byRole, "hmac/signet-hs256", "a manually created Vault token"},
	} {
		t.Run(name, func(t *testing.T) {
			since := mark(t)
			administrator := newTerminal(t, t.TempDir()).withVault(stack.Vault, c.token)
			administrator.env = append(administrator.env, "VAULT_FORMAT=json") // would put the token in quotes
			sign := section.BlockWith(t, "vault write", "sign/signet-es256", c.path)

			printed, once, _ := strings.Cut(administrator.run(t, sign+`printf '|%s' "$once"`), "|")

			expect.Equal(t, "output of step 1", printed, "")
			status, _ := stack.Vault.Do(t, once, http.MethodGet, "auth/token/lookup-self", nil)
			expect.Equal(t, "status of a second use of the Vault token", status, http.StatusForbidden)

			period := "--since " + since + " --until " + mark(t)
			reconcile := strings.TrimSpace(section.BlockWith(t, "audit reconcile", "--since 15m --until 1m", period))
			screen := auditHost.screen(t, reconcile+` || echo "exit code $?"`)

			wantText(t, "step 2", screen, "\nexit code 3\n")
			id := regexp.MustCompile(`(?m)^  ID (\S+)$`).FindStringSubmatch(screen)
			if id == nil {
				t.Fatalf("step 2 shows no ID:\n%s", screen)
			}
			sample := section
			sample.Text = strings.ReplaceAll(doctest.Replace(t, section.Name, section.Text,
				"a manually created Vault token from 10.0.0.17", c.sender+" from 127.0.0.1",
				"update transit/sign/signet-es256", "update transit/"+c.path,
			), "c924b1f6-f7e1-02a5-d590-a9a4441d1d3e", id[1])
			wantScreen(t, sample, screen)

			auditHost.run(t, section.BlockWith(t, "FINDING_ID", "FINDING_ID", id[1]))

			wantText(t, "step 2 after step 3", auditHost.screen(t, reconcile), "\nno findings\n")
			wantText(t, "the report", auditHost.run(t, "signet audit report --reconcile --out report.html "+period), "To review")
		})
	}
}

// A JWS signing input has a period, so a signature over a text without one completes no token.
func TestRehearsalSignsNoToken(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "coreutils", "base64")
	sign := doctest.Read(t, "docs/audit/hosts.md").Section(t, "Rehearse a finding").BlockWith(t, "vault write")
	dir := t.TempDir()

	RunShell(t, dir, `vault() { echo "$@" > arguments; }`+"\n"+sign)

	got := strings.Fields(string(testutil.ReadFile(t, filepath.Join(dir, "arguments"))))
	expect.Equal(t, "arguments", got, []string{"write", "transit/sign/signet-es256", "input=" + base64.StdEncoding.EncodeToString([]byte("rehearsal"))})
}

// newAuditHost returns a terminal on an audit host that has only the auditor's login, and at which
// both logs arrive immediately.
func newAuditHost(t *testing.T, stack *harness.Stack) terminal {
	t.Helper()
	first := newTerminal(t, filepath.Dir(stack.Config(0))).withVault(stack.Vault, stack.Vault.RootToken)
	testutil.WriteIn(t, first.dir, "signet.yaml", string(testutil.ReadFile(t, stack.Config(0))))
	host := newTerminal(t, t.TempDir())
	host.env = append(host.env, "SUDO_USER=ann")
	first.run(t, "signet init --dir . --for auditor | tar -xm -C '"+host.dir+"'")

	path := filepath.Join(host.dir, "signet.yaml")
	config := string(testutil.ReadFile(t, path))
	testutil.WriteFile(t, path, doctest.Replace(t, path, config, "/srv/logs", "logs", "/var/lib/signet-audit", "results"))
	for _, day := range []time.Time{time.Now(), time.Now().Add(24 * time.Hour)} { // the test may run at midnight
		dir := "logs/recent/" + day.UTC().Format("20060102")
		host.run(t, fmt.Sprintf("mkdir -p results %s; cd %[1]s; ln -s '%s' vault.vault1; ln -s '%s' signet.app1", dir, stack.Vault.AuditLog(t), stack.Records(0)))
	}
	return host
}

// logInAsAdministrator returns the token of an administrator who logs in through a role, as with
// OIDC. A signature with that token itself could not be accepted before the job has run.
func logInAsAdministrator(t *testing.T, vault *harness.Vault) string {
	t.Helper()
	const role = "auth/approle/role/admins"
	vault.Must(t, http.MethodPut, "sys/policies/acl/admins", map[string]string{"policy": `path "*" { capabilities = ["create", "read", "update"] }`})
	vault.Must(t, http.MethodPost, role, map[string]string{"token_policies": "admins"})
	roleID, _ := vault.Must(t, http.MethodGet, role+"/role-id", nil)["role_id"].(string)
	secretID, _ := vault.Must(t, http.MethodPost, role+"/secret-id", nil)["secret_id"].(string)
	return vault.Login(t, roleID, secretID)
}
