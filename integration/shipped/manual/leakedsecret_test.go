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
	"signet/testutil/expect"
)

func TestLeakedSecretRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	in.attacker.client = &in.Other
	in.attacker.wantAccess(t, "access token, client secret, session")
	section := in.page.WithIssuer(in.host.URL).Section(t, "Leaked client secret")
	check := section.BlockWith(t, "OLD_SECRET", "orders", in.Other.ID, "OLD_SECRET", in.Other.Secret)
	wantText(t, "the first check", in.term.awaitOutput(t, check, "error: 400"), "user:admin") // the client lacks the grant

	in.replaceLeakedSecret(t)

	records := "audit tokens --records '" + in.Records(0) + "'"
	issued := in.term.run(t, "exec 2>&1\n"+section.BlockWith(t, "audit tokens", "orders", in.Other.ID, "audit tokens", records))
	wantText(t, "the list of issued tokens", issued, "user:admin")
	in.attacker.wantAccess(t, "")
	wantNoText(t, "the second check", in.term.awaitOutput(t, check, "error: 401"), "user:admin")
	in.checkClients(t, section)
	in.host.StartSession(t, in.loginService, "user:alice")

	in.Restart(t, in.host)
	in.attacker.wantAccess(t, "")
	in.host.StartSession(t, in.loginService, "user:alice")
}

func TestLeakedSecretRunbookWithStaleReplica(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	section := in.page.Section(t, "Leaked client secret")
	block := func(text string) string { return section.BlockWith(t, text, "orders", in.loginService.ID) }
	leaked, edited := in.loginService, filepath.Join(in.term.dir, "clients.yaml")

	// The second replica has its own copy of the file, at another path.
	stale := in.StartSignet(t)
	stale.WaitReady(t)
	config, copied := in.Config(in.Replicas()-1), testutil.TempFile(t, "clients.yaml", testutil.ReadFile(t, edited))
	testutil.WriteFile(t, config, regexp.MustCompile(`[^\s"]*clients\.yaml`).ReplaceAllLiteral(testutil.ReadFile(t, config), []byte(copied)))
	in.Restart(t, stale)

	in.term.run(t, "exec 2>&1\n"+block("--replace"))
	revoke := "exec 2>&1\n" + confirmed(block("signet sessions revoke"))
	failure := in.term.run(t, "("+revoke+"\n) || echo FAILED")
	wantText(t, "the first revocation", failure, "FAILED")
	wantText(t, "the first revocation", failure, "an old credential may still work at these replicas")
	expect.Equal(t, "replicas that differ", strings.Count(failure, "differs from this host's files"), 1)

	stale.StartSession(t, leaked, "user:intruder")
	testutil.WriteFile(t, copied, testutil.ReadFile(t, edited))
	section.SampleOf(t, "signet sessions revoke", "app1, app2", "signet-0, signet-1").WantSamples(t, in.term.run(t, revoke))

	stale.Post(t, "/oauth2/token", leaked, url.Values{"grant_type": {"client_credentials"}}).Want(t, http.StatusUnauthorized)
	wantNoText(t, "the sessions", in.term.run(t, "signet sessions list --client "+leaked.ID), "user:intruder")
}

func TestLeakedSecretRunbookWithCopy(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	if err := os.Mkdir(filepath.Join(in.term.dir, "clients"), 0o700); err != nil {
		t.Fatal(err)
	}
	in.write(t, "clients/others.yaml", string(testutil.ReadFile(t, filepath.Join(in.term.dir, "clients.yaml"))))
	leaked := harness.NewClient(t, "orders")
	for _, id := range []string{"orders", "payouts"} {
		in.write(t, "clients/"+id+".yaml", "clients:\n- id: "+id+"\n  secrets: ["+leaked.Hash+"]\n  grants: [client_credentials]\n  audiences: [urn:api]\n")
	}
	in.reconfigure(t, func(config string) string { return strings.Replace(config, "clients.yaml", "clients", 1) })
	in.Restart(t, in.host)

	replace := func(id string) string {
		return in.term.run(t, "exec 2>&1\nset +e\n"+in.page.BlockWith(t, "--replace", "orders", id)) // a copy fails the first command
	}
	outputs := map[string]string{"orders": replace("orders")}
	for _, match := range regexp.MustCompile(`client (\w+) in \S+ has a copy`).FindAllStringSubmatch(outputs["orders"], -1) {
		outputs[match[1]] = replace(match[1])
	}

	form := url.Values{"grant_type": {"client_credentials"}}
	for _, id := range []string{"orders", "payouts"} {
		renewed := harness.Client{ID: id, Secret: printedSecret(t, outputs[id])}
		harness.Eventually(t, time.Minute, id+" gets a token", func() bool {
			return in.host.Post(t, "/oauth2/token", renewed, form).Status == http.StatusOK
		})
		in.host.Post(t, "/oauth2/token", harness.Client{ID: id, Secret: leaked.Secret}, form).Want(t, http.StatusUnauthorized)
	}
}

// replaceLeakedSecret follows "Leaked client secret" for the login service. The attacker acts
// before each step.
func (in *incident) replaceLeakedSecret(t *testing.T) {
	t.Helper()
	section := in.page.Section(t, "Leaked client secret")
	block := func(text string) string { return section.BlockWith(t, text, "orders", in.loginService.ID) }
	for _, step := range inPageOrder(t, section, []pageAction{
		{"signet client secret", func() {
			term := in.term
			term.checkStderr = nil // the validation warns about the test's short intervals
			out := term.run(t, block("--replace"))
			section.SampleOf(t, "--replace").WantSamples(t, out)
			in.loginService.Secret = printedSecret(t, out)
		}},
		{"Deploy `clients.yaml`", func() {}}, // the replica reads the edited file, and the next step waits for that
		{"signet sessions revoke", func() { in.term.run(t, confirmed(block("signet sessions revoke"))) }},
	}) {
		in.attacker.act(t)
		step.run()
	}
}
