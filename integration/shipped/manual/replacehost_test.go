package manual

import (
	"net/http"
	"os"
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

// TestReplaceFirstHost loses the host that ran the only keeper, while app2 remains.
func TestReplaceFirstHost(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	lost := f.credentials(t, "app1/credentials", "app1/keeper")
	f.lose(t, "app1")

	runbook := f.section(t, "docs/operate/recovery.md", "Replace a host")
	for _, step := range inPageOrder(t, runbook, []pageAction{
		{"Revoke the lost host's", func() {
			f.on("app2").run(t, confirmed(runbook.BlockWith(t, "--for HOST", "HOST", `"$(uname -n)"`)))
		}},
		{"(../deploy/production.md#add-more-hosts)", func() {
			f.add(t, "app2", "app3")
			f.serve(t, "app3", f.signet.URL)
		}},
		{"#replace-the-only-keeper)", func() {
			f.addKeeper(t, "app2")
			awaitKeeper(t, f.serve(t, "app2", "http://"+harness.FreeAddr(t)))
		}},
		{"#" + clientsAnchor, func() { checkClientsGetTokens(t, runbook, f.user, f.signet.URL, f.client) }},
	}) {
		step.run()
	}

	f.wantLoginStatus(t, lost, http.StatusBadRequest)
}

// TestRestoreHostFromBackup loses both hosts. The new host has the first host's name.
func TestRestoreHostFromBackup(t *testing.T) {
	t.Parallel()
	for name, source := range map[string]string{"with a keeper": "app1", "without a keeper": "app2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t)
			lost := f.credentials(t, "app1/credentials", "app1/keeper", "app2/credentials")
			f.user.run(t, "cp -Rp "+source+" new")
			f.lose(t, "app1")
			f.lose(t, "app2")
			runbook, host := f.section(t, "docs/operate/recovery.md", "Replace a host"), f.on("new")

			host.run(t, runbook.BlockWith(t, "--credentials-dir"))
			revoke := runbook.BlockWith(t, "--for HOST")
			host.run(t, confirmed(strings.Replace(revoke, "HOST", "app2", 1)))
			for _, flag := range []string{"", " --keeper"} {
				listed := host.run(t, inlineCommand(t, runbook, "signet vault secret-id list")+flag)
				oldest := regexp.MustCompile(`(?m)^[0-9a-f-]{36}`).FindString(listed)
				host.run(t, confirmed(strings.Replace(revoke, "--for HOST", "--accessor "+oldest+flag, 1)))
			}
			if !strings.Contains(f.read(t, "new/signet.yaml"), "\nkeeper:") {
				f.addKeeper(t, "new")
			}

			awaitKeeper(t, f.serve(t, "new", f.signet.URL))
			checkClientsGetTokens(t, runbook, f.user, f.signet.URL, f.client)
			f.wantLoginStatus(t, lost, http.StatusBadRequest)
		})
	}
}

// A fleet is a deployment in which each host's /etc/signet is a directory with the host's name.
type fleet struct {
	*guidedHost
	setupToken string
	client     harness.Client // created by the installation
}

// newFleet installs app1, which Vault knows by this machine's name, and adds app2. It starts
// neither.
func newFleet(t *testing.T) *fleet {
	t.Helper()
	f := &fleet{guidedHost: newGuidedHost(t)}
	printed := strings.Fields(f.admin.run(t, f.section(t, "docs/deploy/vault.md", "Token for setup").Commands(t)))
	f.setupToken = printed[len(printed)-1]

	guide := f.section(t, "docs/deploy/install.md", "Install the first host")
	out := f.user.run(t, guide.BlockWith(t, "signet init", "SETUP_TOKEN", f.setupToken, "--dir .", "--dir app1"))
	f.client = harness.Client{ID: "app", Secret: printedSecret(t, out)}

	f.add(t, "app1", "app2")
	return f
}

// section returns a part of the manual whose commands run in any host's directory.
func (f *fleet) section(t *testing.T, path, title string) doctest.Page {
	t.Helper()
	page := doctest.Read(t, path).Section(t, title)
	page.Text = strings.NewReplacer("sudo -E -u signet ", "", "/etc/signet", ".").Replace(page.Text)
	page.Text = f.local.Replace(withoutRoot.Replace(page.Text))
	return page
}

// on returns a terminal on a host, with the setup token.
func (f *fleet) on(host string) terminal {
	term := f.user.withVault(f.vault, f.setupToken)
	term.dir = filepath.Join(term.dir, host)
	return term
}

// add follows "Add more hosts" on an existing host.
func (f *fleet) add(t *testing.T, existing, added string) {
	t.Helper()
	guide := f.section(t, "docs/deploy/production.md", "Add more hosts")
	f.user.run(t, "mkdir "+added)
	f.on(existing).run(t, guide.BlockWith(t, "--for replica", "ssh app2", "ssh ../app2", "app2", added))
}

func (f *fleet) lose(t *testing.T, host string) {
	t.Helper()
	if err := os.RemoveAll(f.on(host).dir); err != nil {
		t.Fatal(err)
	}
}

// addKeeper follows "Replace the only keeper" up to the restart.
func (f *fleet) addKeeper(t *testing.T, host string) {
	t.Helper()
	runbook := f.section(t, "docs/incidents/vault-credentials.md", "Replace the only keeper")
	testutil.WriteIn(t, f.on(host).dir, "signet.yaml", f.read(t, host+"/signet.yaml")+runbook.BlockWith(t, "keeper:"))
	f.on(host).run(t, runbook.BlockWith(t, "signet vault init"))
}

// serve starts a host's replica at url, and waits until it issues a token to the fleet's client.
func (f *fleet) serve(t *testing.T, host, url string) *harness.Signet {
	t.Helper()
	ops := harness.FreeAddr(t)
	config := regexp.MustCompile(`(?m)^(ops|listen): .*\n`).ReplaceAllString(f.read(t, host+"/signet.yaml"), "") +
		`listen: {address: "` + strings.TrimPrefix(url, "http://") + "\", drain: 0s}\n" +
		`ops: {address: "` + ops + "\"}\n"
	testutil.WriteIn(t, f.on(host).dir, "signet.yaml", config)

	f.user.start(t, "signet serve --config "+host+"/signet.yaml")
	replica := &harness.Signet{URL: url, OpsURL: "http://" + ops}
	awaitToken(t, replica, f.client)
	return replica
}

func awaitKeeper(t *testing.T, replica *harness.Signet) {
	t.Helper()
	harness.Eventually(t, time.Minute, "a keeper holds the lease", func() bool {
		return replica.Metric(t, "signet_keeper_lease_held", "") == 1
	})
}

// credentials returns the AppRole credentials in each directory, and checks that they work.
func (f *fleet) credentials(t *testing.T, dirs ...string) map[string]vaultLogin {
	t.Helper()
	logins := map[string]vaultLogin{}
	for _, dir := range dirs {
		logins[dir] = vaultLogin{body: map[string]string{
			"role_id":   strings.TrimSpace(f.read(t, dir+"/role_id")),
			"secret_id": strings.TrimSpace(f.read(t, dir+"/secret_id")),
		}}
	}

	f.wantLoginStatus(t, logins, http.StatusOK)
	return logins
}

func (f *fleet) wantLoginStatus(t *testing.T, logins map[string]vaultLogin, want int) {
	t.Helper()
	for dir, login := range logins {
		status, _ := f.vault.Do(t, "", http.MethodPost, "auth/approle/login", login.body)
		expect.Equal(t, "status of a login with "+dir, status, want)
	}
}
