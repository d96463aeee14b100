package manual

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/redistest"
)

// A guidedHost follows the guides for hosts without root. Its working directory stands in for
// /etc/signet, and it starts the servers that systemd would start.
type guidedHost struct {
	*freshInstall
	local *strings.Replacer // adapts a page to the test's paths and servers
}

// withoutRoot removes what only root may do from the guides' commands.
var withoutRoot = strings.NewReplacer(
	"sudo -E ", "", "sudo -u signet ", "", " -o signet", "", " -o redis", "", "sudo systemctl ", "true ",
)

// newGuidedHost returns a host whose Redis was set up by the commands in docs/deploy/redis.md.
func newGuidedHost(t *testing.T) *guidedHost {
	t.Helper()
	harness.NeedProgram(t, "redis-tools", "redis-cli", "--version")
	harness.NeedProgram(t, "openssl", "openssl", "version")
	harness.NeedProgram(t, "coreutils", "install", "--version")
	h := &guidedHost{freshInstall: newFreshInstall(t)}
	if err := os.Symlink(filepath.Join(testutil.Root(), "deploy"), filepath.Join(h.user.dir, "deploy")); err != nil {
		t.Fatal(err)
	}
	pem := redistest.Certificates(t)
	for name, file := range map[string]string{"ca": pem.CA, "redis": pem.Cert, "redis-key": pem.Key, "signet": pem.Cert, "signet-key": pem.Key} {
		testutil.WriteIn(t, h.user.dir, name+".pem", string(testutil.ReadFile(t, file)))
	}

	guide := doctest.Read(t, "docs/deploy/redis.md").Section(t, "TLS and ACL users")
	guide.Text = strings.ReplaceAll(withoutRoot.Replace(guide.Text), "/etc/redis", "redis")
	setUp, _, _ := strings.Cut(guide.Commands(t), "REDISCLI_AUTH")
	password := strings.Fields(h.user.run(t, setUp))[1]
	redis := redistest.StartConfigured(t, doctest.Replace(t, "redis.conf", h.read(t, "redis/redis.conf"),
		"/etc/redis", h.user.dir+"/redis", "/var/lib/redis", "DIR", "bind *", "bind 127.0.0.1", "tls-port 6379", "tls-port PORT"))
	info := h.user.run(t, guide.BlockWith(t, "redis-cli", "$REDIS_PASSWORD", password, "6379 ", redis.Port+" ", "redis.example.com", "127.0.0.1"))
	guide.WantSamples(t, strings.ReplaceAll(info, "\r", ""))

	h.local = strings.NewReplacer(
		doctest.ExampleIssuer, h.signet.URL, "http://127.0.0.1:8080", h.signet.URL,
		"https://vault.example.com:8200", h.vault.Addr, "redis.example.com:6379", redis.Addr, "=PASSWORD", "="+password,
		"-C /etc/signet", "-C .", "/etc/signet", h.user.dir,
	)
	return h
}

func (h *guidedHost) section(t *testing.T, path, title string) doctest.Page {
	t.Helper()
	page := doctest.Read(t, path).Section(t, title)
	page.Text = h.local.Replace(withoutRoot.Replace(page.Text))
	return page
}

// screen returns what the user's terminal shows, but keeps the host's directory on its row,
// where the shorter /etc/signet would fit.
func (h *guidedHost) screen(t *testing.T, commands string) string {
	t.Helper()
	wrapped := regexp.MustCompile(`\n *(` + regexp.QuoteMeta(h.user.dir) + `)`)
	return wrapped.ReplaceAllString(h.user.screen(t, commands), " $1")
}

// start follows "Start Signet" with the first client's secret.
func (h *guidedHost) start(t *testing.T, secret string) {
	t.Helper()
	guide := h.section(t, "docs/deploy/install.md", "Start Signet")
	testutil.WriteIn(t, h.user.dir, "signet.yaml", withFreeOpsPort(t, h.read(t, "signet.yaml")))
	h.user.start(t, "signet serve")
	awaitToken(t, h.signet, harness.Client{ID: "app", Secret: secret})
	out := h.user.run(t, guide.BlockWith(t, "signet health")+guide.BlockWith(t, "curl", "SECRET", secret))
	guide.WantSamples(t, out)
	doctest.Read(t, "docs/deploy/kubernetes.md").SampleOf(t, "port-forward").WantSamples(t, out) // the same request
	h.user.run(t, "signet sessions list --subject user:alice")                                   // fails unless Redis accepts Signet
}

// TestDocumentedInstallation follows the guides as Vault's owner, up to a second replica, a
// separate keeper and a service's client.
func TestDocumentedInstallation(t *testing.T) {
	t.Parallel()
	h := newGuidedHost(t)
	printed := strings.Fields(h.admin.run(t, h.section(t, "docs/deploy/vault.md", "Token for setup").Commands(t)))
	token := printed[len(printed)-1]

	guide := h.section(t, "docs/deploy/install.md", "Install the first host")
	out := h.screen(t, guide.BlockWith(t, "signet init", "SETUP_TOKEN", token))
	guide.WantSamples(t, out)
	h.start(t, printedSecret(t, out))

	operator := h.user.withVault(h.vault, token)
	operator.run(t, "signet vault check") // fails if there is a finding

	guide = h.section(t, "docs/deploy/production.md", "High availability")
	operator.run(t, "mkdir app2 keys1\n"+guide.BlockWith(t, "--host app2 |")+guide.BlockWith(t, "--for keeper"))
	h.wantCheckPassed(t, "app2")
	operator.run(t, "cd app2\n"+guide.BlockWith(t, "revoke", "FIRST_HOST", `"$(uname -n)" --yes`))

	guide = h.section(t, "docs/operate/clients.md", "Add a client for a new service")
	out = h.screen(t, guide.BlockWith(t, "client add"))
	guide.WantSamples(t, out)
	orders := harness.Client{ID: "orders", Secret: printedSecret(t, out)}
	harness.Eventually(t, time.Minute, "the replica issues a token to the new client", func() bool {
		resp, err := h.signet.TryPost("/oauth2/token", orders, url.Values{"grant_type": {"client_credentials"}})
		return err == nil && resp.Status == http.StatusOK
	})

	operator.run(t, doctest.Read(t, vaultReference).BlockWith(t, "secret-id list", "app2", "app2 --yes"))
}

// TestDocumentedTicket follows docs/deploy/shared-vault.md without a namespace or a Vault token. It then
// adds a second host and rotates that host's SecretID.
func TestDocumentedTicket(t *testing.T) {
	t.Parallel()
	h := newGuidedHost(t)
	guide := h.section(t, "docs/deploy/shared-vault.md", "Set up Signet in a namespace")
	out := h.screen(t, guide.BlockWith(t, "> ticket.sh", "VAULT_NAMESPACE=org/team ", ""))
	reply := h.admin.run(t, "sh ticket.sh")
	roles := regexp.MustCompile(`role_id +(\S+)\n(?:.*\n)*?wrapping_token: +(\S+)`).FindAllStringSubmatch(reply, -1)
	if len(roles) != 2 {
		t.Fatalf("got %d credentials, want the issuer's and the keeper's:\n%s", len(roles), reply)
	}
	out += h.user.run(t, guide.BlockWith(t, "ISSUER_ROLE_ID",
		"ISSUER_ROLE_ID", roles[0][1], "ISSUER_WRAPPING_TOKEN", roles[0][2], "KEEPER_ROLE_ID", roles[1][1], "KEEPER_WRAPPING_TOKEN", roles[1][2]))
	out += h.screen(t, "set +e\n"+guide.BlockWith(t, "signet vault check")+"test $? = 3")
	guide.WantSamples(t, out)
	h.wantCheckPassed(t, ".")
	h.start(t, printedSecret(t, out))

	guide = h.section(t, "docs/deploy/shared-vault.md", "Add a host with a ticket")
	printed := h.user.run(t, "mkdir app2; exec 2>&1\n"+guide.BlockWith(t, "--ticket"))
	request := regexp.MustCompile(`(?m)^ +vault write .*$`).FindString(printed)
	if request == "" {
		t.Fatalf("no command for the Vault team in:\n%s", printed)
	}
	h.admin.run(t, guide.BlockWith(t, "HOST_WRAPPING_TOKEN", "echo HOST_WRAPPING_TOKEN", request))
	h.wantCheckPassed(t, "app2")

	h.wantNewSecretID(t, h.admin, "app2", doctest.Read(t, vaultReference).BlockWith(t, "secret-id new --for"))
}
