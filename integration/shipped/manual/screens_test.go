package manual

import (
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// newSampleHost starts a replica with the default key lifecycle, and returns an operator's
// terminal in the directory of its signet.yaml.
func newSampleHost(t *testing.T) (*harness.Stack, terminal) {
	t.Helper()
	harness.OnlyOn(t, harness.Process) // the commands read Vault's live audit log
	stack := harness.NewOn(t, newVaultWithHeads(t), harness.Options{
		Audit:      true,
		Keeper:     true,
		RetryOn503: true,
		Times: &harness.KeyTimes{
			PublishDelay:    24 * time.Hour,
			MaxTTL:          time.Hour,
			RotationPeriod:  90 * 24 * time.Hour,
			RetireMargin:    5 * time.Minute,
			RefreshInterval: 10 * time.Second,
			JWKSMaxAge:      5 * time.Minute,
			StaleIfError:    time.Hour,
			ClockSkew:       5 * time.Second,
		},
	})

	dir := filepath.Dir(stack.Config(0))
	testutil.WriteIn(t, dir, "signet.yaml", string(testutil.ReadFile(t, stack.Config(0))))
	term := newTerminal(t, dir)
	term.env = append(term.env, "VAULT_TOKEN="+stack.Vault.RootToken)
	return stack, term
}

// varying matches what differs between runs, other than the layout.
var varying = map[string]*regexp.Regexp{
	"DATE":     regexp.MustCompile(`\d{4}-\d\d-\d\d`),
	"CLOCK":    regexp.MustCompile(`\d\d:\d\d:\d\d`),
	"DURATION": regexp.MustCompile(`\b(now|(\d+[dhms])+( ago)?)\b`),
	"COUNT":    regexp.MustCompile(`\d+ (in Vault's log|of \d+ heads|expected changes?|more notes?)`), // includes canaries
}

// randomID matches a column with a jti or a session ID.
var randomID = regexp.MustCompile(`(?m)(^|  )[\w-]{22}  `)

// wantScreen is like [doctest.Page.WantSamples], but the samples may have their own times,
// counts and IDs.
func wantScreen(t *testing.T, page doctest.Page, screen string) {
	t.Helper()
	mask := func(text string) string {
		text = randomID.ReplaceAllString(text, " ID ")
		for name, pattern := range varying {
			text = pattern.ReplaceAllString(text, name)
		}
		return text
	}
	page.Text = mask(page.Text)
	page.WantSamples(t, mask(screen))
}

func TestKeyRotationSamples(t *testing.T) {
	t.Parallel()
	_, term := newSampleHost(t)
	page := doctest.Read(t, "docs/operate/keys.md")

	term.run(t, page.BlockWith(t, "keys rotate", "rotate", "rotate --yes"))

	wantScreen(t, page, term.screen(t, page.Code(t, "See when a key was last rotated", 0)))
}

func TestSessionSamples(t *testing.T) {
	t.Parallel()
	stack, term := newSampleHost(t)
	page := doctest.Read(t, "docs/integrate/sessions.md")
	login := map[string]any{"subject": "user:alice", "refresh": true, "label": "Firefox"}
	first := stack.Signet(0).PostJSON(t, "/v1/tokens", stack.Demo, login).String(t, "refresh_token")

	const person = "user:alice@example.com"
	page.Text = doctest.Replace(t, page.Name, page.Text, "portal  okta:00u4d", "demo  "+person)
	_, loggedOut := stack.Signet(0).StartSession(t, stack.Demo, person)
	stack.Signet(0).Post(t, "/oauth2/revoke", stack.Demo, url.Values{"token": {loggedOut}}).Want(t, http.StatusOK)
	_, reused := stack.Signet(0).StartSession(t, stack.Demo, person)
	stack.Signet(0).Refresh(t, stack.Demo, stack.Signet(0).Refresh(t, stack.Demo, reused).String(t, "refresh_token"))
	stack.Signet(0).Refresh(t, stack.Demo, reused).Want(t, http.StatusBadRequest)
	stack.Signet(0).StartSession(t, stack.Demo, person)

	refreshed := stack.Signet(0).Refresh(t, stack.Demo, first)
	screen := term.screen(t, doctest.Replace(t, page.Name, page.Commands(t), "revoke", "revoke --yes"))

	jsonSamples{}.want(t, "response", string(refreshed.Body), page.BlockWith(t, `"refresh_token"`))
	wantScreen(t, page, screen)
}

func TestNewClientSample(t *testing.T) {
	t.Parallel()
	const command = "signet client new"
	page := doctest.Read(t, "docs/deploy/kubernetes.md").Section(t, "Request the first token")

	screen := newTerminal(t, t.TempDir()).screen(t, page.BlockWith(t, command))

	page.SampleOf(t, command).WantSamples(t, screen)
}

func TestCommandJSONSamples(t *testing.T) {
	t.Parallel()
	stack, term := newSampleHost(t)
	term.env = append(term.env, "TOKEN="+stack.Signet(0).ClientCredentials(t, stack.Demo))
	page := doctest.Read(t, "docs/reference/commands.md").Section(t, "JSON for scripts").WithIssuer(stack.Signet(0).URL)

	samples := jsonSamples{}
	for i, sample := range page.Blocks("json") {
		command := strings.TrimSpace(page.Blocks("sh")[i])
		samples.want(t, command, term.run(t, command+orProblems), sample)
	}
}

// orProblems follows a command that may report problems.
const orProblems = " || test $? = 3"

func TestAuditSamples(t *testing.T) {
	t.Parallel()
	stack, term := newSampleHost(t)
	term.env = append(term.env, "TOKEN="+stack.Signet(0).ClientCredentials(t, stack.Demo), "LOG="+stack.Vault.AuditLog(t))
	stack.Signet(0).StartSession(t, stack.Demo, "user:alice")
	stack.Signet(0).Stop(t) // flushes the records

	// There is no audit host and no past day, so a flag names Vault's log.
	page := doctest.Read(t, "docs/audit/using.md")
	page.Text = doctest.Replace(t, page.Name, withoutRoot.Replace(page.Text),
		"--since 2026-11-15 --until 2026-11-16", `--vault-log "$LOG"`,
		"trace -", `trace --vault-log "$LOG" -`,
		"--month 2026-11", "--records '"+stack.Records(0)+"'")

	for _, title := range []string{"Reconcile the logs", "Trace a token", "List issued tokens"} {
		t.Run(title, func(t *testing.T) {
			section := page.Section(t, title)
			wantScreen(t, section, term.screen(t, section.Commands(t)))
		})
	}
}

// No day has ended since the test began, so it dates a signature by the root token back by
// two days.
func TestFailedNightSample(t *testing.T) {
	t.Parallel()
	stack, term := newSampleHost(t)
	stack.Vault.Must(t, http.MethodPost, "transit/sign/signet-es256", map[string]string{"input": "aGk="})
	term.env = append(term.env, "LOG="+stack.Vault.AuditLog(t), "DAY="+time.Now().UTC().AddDate(0, 0, -2).Format(time.DateOnly))
	term.run(t, `mkdir results
grep '"path":"transit/sign/' "$LOG" | grep '"policies":\["root"\]' |
  sed 's/"time":"[^T]*/"time":"'$DAY/ > vault.$DAY
echo "auditor: {vault_log: vault.%Y-%m-%d, records: signet.%Y-%m-%d, results: results, since: ${DAY}T00:00:00Z}" >> signet.yaml
signet audit days`+orProblems)

	page := doctest.Read(t, "docs/audit/using.md").Section(t, "Resolve a failed night")
	page.Text = doctest.Replace(t, page.Name, withoutRoot.Replace(page.Text), "10.0.0.17", "127.0.0.1")
	wantScreen(t, page, term.screen(t, page.BlockWith(t, "audit days", "\n", orProblems)))
}
