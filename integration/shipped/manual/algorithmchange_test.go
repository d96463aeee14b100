package manual

import (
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

// An algorithmChange is an audited deployment whose days and months last only moments.
type algorithmChange struct {
	*incident

	config    string   // the first signet.yaml
	oldRing   string   // its line for the key ring
	midnights []string // the first is the start of the audit
}

// TestAlgorithmChange checks what the audit makes of the manual's procedure.
// TestLongAlgorithmMigration checks what callers see of it, and observes its waiting times.
func TestAlgorithmChange(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	c := newAlgorithmChange(t)
	section := doctest.Read(t, "docs/operate/keys.md").WithIssuer(c.host.URL).Section(t, "Change the signing algorithm")
	entry := regexp.MustCompile(`\{name: signet-es384, [^}]*`).FindString(section.BlockWith(t, "signet-es384"))
	newRing := doctest.Replace(t, "rings", c.oldRing, "{name: signet-es256, algorithm: ES256", entry)
	c.write(t, "old-token", c.host.ClientCredentials(t, c.Demo))

	for _, step := range inPageOrder(t, section, []pageAction{
		{"Put one of these entries first", func() {
			oldKID := harness.KID(t, c.host.ClientCredentials(t, c.Demo))
			c.setRings(t, newRing+c.oldRing)
			out := c.asOperator(t).run(t, "signet vault init")
			expect.Equal(t, "policies that gain the ring", strings.Count(out, "(gains signet-es384)"), 4)
			c.Restart(t, c.host)
			expect.Equal(t, "kid before publish_delay has passed", harness.KID(t, c.host.ClientCredentials(t, c.Demo)), oldKID)
			c.passNight(t)
		}},
		{"Remove the old ring from `rings` for the replicas", func() {
			c.term.run(t, "cp signet.yaml auditor.yaml")
			c.setRings(t, newRing)
			c.Restart(t, c.host)

			// The deletion may wait.
			wantNoText(t, "the output", c.asOperator(t).run(t, "signet vault init --config auditor.yaml"), "the stored text differed")
			wantNoText(t, "the replicas' keys", c.term.run(t, "signet keys list"), signingKey)
			wantText(t, "the audit host's keys", c.term.run(t, "signet keys list --config auditor.yaml"), signingKey)
			c.term.run(t, section.BlockWith(t, "min_encryption_version"))
		}},
		{"permanently delete the old key", func() {
			wantText(t, "the output", c.term.run(t, section.BlockWith(t, "vault delete")), "(loses signet-es256)")
			c.passNight(t)
		}},
	}) {
		step.run()
	}

	status, _ := c.Vault.Do(t, c.Vault.RootToken, http.MethodGet, "transit/keys/"+signingKey, nil)
	expect.Equal(t, "the old key's status", status, http.StatusNotFound)
	c.term.run(t, "signet vault check")

	// Today's signet.yaml audits the whole change, and the time before it.
	report := c.cleanReport(t, c.midnights)
	wantText(t, "the report", report, "signet-es384 v1")
	wantText(t, "the report", report, "the age of a key is unknown")
	wantText(t, "the report", report, "deleted the former key ring signet-es256")
	c.audit(t, "reconcile", c.midnights[:2])
	wantText(t, "the trace", c.audit(t, "trace old-token", nil), "from the issuance records")
}

func newAlgorithmChange(t *testing.T) *algorithmChange {
	t.Helper()
	times := harness.KeyTimes{
		PublishDelay: 24 * time.Hour, MaxTTL: time.Hour, RotationPeriod: 2160 * time.Hour, RetireMargin: 5 * time.Minute,
		RefreshInterval: harness.RefreshInterval, JWKSMaxAge: 5 * time.Minute, StaleIfError: time.Hour, ClockSkew: 5 * time.Second,
	}
	in := &incident{Stack: harness.New(t, &harness.Options{Audit: true, Keeper: true, RetryOn503: true, Times: &times})}
	in.host = in.Signet(0)
	in.term = newTerminal(t, filepath.Dir(in.Config(0))).withStack(in.Stack, in.Vault.RootToken)

	c := &algorithmChange{incident: in, config: string(testutil.ReadFile(t, in.Config(0)))}
	c.oldRing = regexp.MustCompile(`(?m)^  - \{name: signet-es256.*\n`).FindString(c.config)
	c.midnights = []string{time.Now().UTC().Format(time.RFC3339Nano)}
	return c
}

func (c *algorithmChange) setRings(t *testing.T, rings string) {
	t.Helper()
	c.reconfigure(t, func(string) string { return doctest.Replace(t, "signet.yaml", c.config, c.oldRing, rings) })
}

// passNight ends a day with a token on each side of midnight, and checks that the day is clean.
func (c *algorithmChange) passNight(t *testing.T) {
	t.Helper()
	c.host.ClientCredentials(t, c.Demo)
	c.midnights = append(c.midnights, time.Now().UTC().Format(time.RFC3339Nano))
	c.host.ClientCredentials(t, c.Demo)

	c.audit(t, "reconcile", c.midnights[len(c.midnights)-2:])
}

// cleanReport returns the report for the time from the first midnight to the last.
func (c *algorithmChange) cleanReport(t *testing.T, midnights []string) string {
	t.Helper()
	out := c.audit(t, "report --reconcile --out report.html", midnights)
	wantText(t, "the report's verdict", out, "\nNo open findings")
	return string(testutil.ReadFile(t, filepath.Join(c.term.dir, "report.html")))
}

// audit runs a subcommand of `signet audit`, which must exit with code 0.
func (c *algorithmChange) audit(t *testing.T, command string, midnights []string) string {
	t.Helper()
	args := []string{"signet audit", command, "--vault-log", "'" + c.Vault.AuditLog(t) + "'", "--records", "'" + c.Records(0) + "'"}
	if len(midnights) > 0 {
		args = append(args, "--since", midnights[0], "--until", midnights[len(midnights)-1])
	}
	return c.term.run(t, strings.Join(args, " "))
}

// A new ring has the default max_ttl, so step 2 would lock out a client with a longer ttl.
func TestAlgorithmChangeChecksLongLifetimes(t *testing.T) {
	t.Parallel()
	section := doctest.Read(t, "docs/operate/keys.md").Section(t, "Change the signing algorithm")
	entry := regexp.MustCompile(`\{name: signet-es384, [^}]*`).FindString(section.BlockWith(t, "signet-es384"))
	wantText(t, "step 2", section.Section(t, "Step 2: Add the new ring").Text, "`max_ttl`")
	wantText(t, "step 2", section.Section(t, "Step 2: Add the new ring").Text, "`signet serve --check`")

	for name, c := range map[string]struct {
		copied string
		code   int
		want   string
	}{
		"with the old ring's settings": {copied: ", max_ttl: 8h"},
		"with the defaults":            {code: 3, want: "max_ttl"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			testutil.WriteIn(t, dir, "signet.yaml", `issuer: https://tokens.example.com
vault: {address: https://vault.example.com, auth: {method: token, token: {env: UNSET}}}
redis: {insecure: true}
clients: {file: clients.yaml}
rings: [`+entry+c.copied+`}, {name: signet-es256, max_ttl: 8h}]
`)
			testutil.WriteIn(t, dir, "clients.yaml", `clients:
  - {id: batch, secrets: ["`+harness.NewClient(t, "batch").Hash+`"], grants: [client_credentials], audiences: [https://api.example.com], ttl: 4h}
`)

			harness.Command{Dir: dir}.Run(t, "serve", "--check", "--without-secrets").Want(t, c.code, c.want)
		})
	}
}
