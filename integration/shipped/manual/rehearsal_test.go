package manual

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// TestRehearsal follows "Start the watch" and "Rehearse a finding".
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
	watch := startWatch(t, auditHost)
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
			showStatus := strings.TrimSpace(section.BlockWith(t, "audit status")) + ` || echo "exit code $?"`
			var screen string
			harness.Eventually(t, time.Minute, "step 2 shows an alarm", func() bool {
				screen = auditHost.screen(t, showStatus)
				return strings.Contains(screen, "\nexit code 3\n")
			})

			sample := section
			sample.Text = doctest.Replace(t, section.Name, section.Text,
				"a manually created Vault token from 10.0.0.17) at", c.sender+" from 127.0.0.1) at...")
			wantScreen(t, sample, screen)
			wantScreen(t, doctest.Read(t, "docs/audit/using.md").SampleOf(t, "audit status",
				"/srv/logs/recent/20261115/vault.vault1.audit.log", "logs/recent/.../vault.vault1",
				", signet-1", "",
				"days    0", "days ...", // the test may run at midnight
				"a root token from 10.0.0.17) at", c.sender+" from 127.0.0.1) at..."), screen)
			wantWatchMetrics(t, watch)
			id := regexp.MustCompile(`signet audit accept (\S+)`).FindStringSubmatch(screen)
			if id == nil {
				t.Fatalf("step 2 shows no ID:\n%s", screen)
			}

			auditHost.run(t, section.BlockWith(t, "ALARM_ID", "ALARM_ID", id[1]))

			wantText(t, "step 2 after step 3", auditHost.screen(t, showStatus), "\nno alarms; ")
			onKubernetes := doctest.Read(t, "docs/audit/kubernetes.md").Section(t, "Set up the chart's job")
			wantScreen(t, onKubernetes.SampleOf(t, "audit.sh status", "/logs/recent/20261115", "logs/recent/..."), auditHost.run(t, showStatus))
			wantText(t, "a reconciliation", auditHost.screen(t, "signet audit reconcile "+period), "\nno findings\n")
			wantText(t, "the report", auditHost.run(t, "signet audit report --reconcile --out report.html "+period), "To review")
		})
	}
}

// startWatch runs the packaged unit's command with the guide's flags, and returns its metrics' server.
func startWatch(t *testing.T, host terminal) *harness.Signet {
	t.Helper()
	address := harness.FreeAddr(t)
	host.run(t, doctest.Read(t, "docs/audit/hosts.md").BlockWith(t, "WATCH_FLAGS", ":9095", address, "sudo tee /etc/signet/", "tee "))
	unit := doctest.Read(t, "deploy/package/signet-audit-watch.service")
	command := regexp.MustCompile(`(?m)^ExecStart=/usr/bin/(.*)`).FindStringSubmatch(unit.Text)[1]

	// The watch must tolerate the job's --max-days.
	host.env = append(slices.Clip(host.env), "FLAGS=--max-days 3 --every 1s", "WATCH_FLAGS="+host.run(t, `. ./watch; printf %s "$WATCH_FLAGS"`))
	child := host.start(t, doctest.Replace(t, unit.Name, command, "/etc/signet/", ""))
	harness.Eventually(t, time.Minute, "the watch has started", func() bool {
		if child.Exited() {
			t.Fatalf("the watch exited:\n%s", child.Log())
		}
		return strings.Contains(child.Log(), "watching the logs")
	})
	return &harness.Signet{OpsURL: "http://" + address}
}

// wantWatchMetrics checks that a watch with an alarm serves the metrics that the manual lists.
func wantWatchMetrics(t *testing.T, watch *harness.Signet) {
	t.Helper()
	names := func(text string) []string {
		all := regexp.MustCompile(`signet_\w+`).FindAllString(text, -1)
		slices.Sort(all)
		return slices.Compact(all)
	}
	documented := doctest.Read(t, "docs/reference/metrics.md").Section(t, "Audit watch").Text
	expect.Equal(t, "the watch's metrics", names(watch.Ops(t, "/metrics")), names(documented))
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
