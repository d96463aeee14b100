package keyscmd

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
	"signet/vaultkeys/vaulttest"
)

// run runs a command line on a terminal of 80 columns, or else with both streams in one pipe. It
// replaces what differs between two fixtures.
func (f *keysFixture) run(t *testing.T, onTerminal bool, wantCode int, line string) string {
	t.Helper()
	f.addSettings(t, "audit: {file: records.jsonl}\n") // otherwise the command prints its record
	args := append(strings.Fields("keys "+line), "--yes", "--config", f.Config)
	var out strings.Builder
	if onTerminal {
		out.WriteString(signet.RunOnTerminal(t, 80, "", wantCode, args...))
	} else if code := signet.Exec(t.Context(), args, &out, &out); code != wantCode {
		t.Fatalf("got exit code %d, want %d:\n%s", code, wantCode, &out)
	}

	text := strings.ReplaceAll(out.String(), f.Config, "CONFIG")
	for _, r := range []struct{ pattern, name string }{
		{`(?m)^\{"use":"sig".*\}$`, "JWK"},
		{`[\w-]{43}`, "KID"},
		{`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC`, "TIME"},
		{`127\.0\.0\.1:\d+`, "ADDRESS"},
		{`in (1d|23h59m)\.`, "in A DAY."},
	} {
		text = regexp.MustCompile(r.pattern).ReplaceAllString(text, r.name)
	}
	return text
}

func TestChangeEndsWithSentenceOnTerminal(t *testing.T) {
	retire := func(f *keysFixture) {
		f.rotateLongAgo()
		f.Vault.Rotate("es")
		f.Vault.Retire("es", 3)
	}
	for name, c := range map[string]struct {
		prepare    func(*keysFixture)
		line, want string
	}{
		"rotate":        {func(*keysFixture) {}, "rotate", "\nCreated version 2 of es. Version 2 starts signing in A DAY.\n"},
		"forced retire": {(*keysFixture).rotateLongAgo, "retire --force", "min_decryption_version=2\n\nRetired version 1 of es. Version 2 signs.\n"},
		"first retire":  {(*keysFixture).rotateLongAgo, "retire", "\nDeactivated version 1 of es. Version 2 signs.\n\nThe versions have not been retired yet; to proceed safely, run the command again\nafter TIME.\n"},
		"trim":          {retire, "trim --force", "retired it)\n\nPermanently deleted versions 1 to 2 of es. Version 3 signs.\n"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			c.prepare(f)

			screen := f.run(t, true, clitest.ExitOK, c.line)

			expect.Equal(t, "end of the screen", screen[max(0, len(screen)-len(c.want)):], c.want)
			if n := strings.Count(screen, "no public key"); n > 1 {
				t.Errorf("got %d notices about missing keys, want at most one:\n%s", n, screen)
			}
		})
	}
}

func TestRevocationOnTerminal(t *testing.T) {
	screen := newKeysFixture(t).run(t, true, clitest.ExitOK, "revoke --all")

	screen, _, _ = strings.Cut(screen, "warning: a revocation in the Redis") // the fixture has no replica
	expect.Equal(t, "screen", screen, `Ring es:
  - version 1 (active, kid KID) will be
    revoked, invalidating its live tokens
  - versions below 2 are permanently deleted
  - version 2 will take over signing
warning: version 2 signs before its publish_delay has passed;
  verifiers will reject its tokens until they refresh the JWKS

Save the public key of es version 1 for `+"`signet audit trace --jwks`"+`:
JWK

Ring es: the revoked versions have been deleted from Vault. Version 2 is now the
signing version.
note: waiting for the replicas to drop the keys
Remaining exposure:
  replicas                              up to 10s
  verifiers that cache the JWKS         up to 1h5m10s
  verifiers that ignore Cache-Control   until they are restarted or refreshed
`)
}

// A terminal may leave out tables, and the writes of a revocation that succeeds, but nothing that
// the operator must act on or cannot get again.
func TestTerminalHasEachWarningAndRemedyOfPipe(t *testing.T) {
	mustShow := regexp.MustCompile(`(?m)` + strings.Join([]string{
		`^(warning:|note:|signet:|until |to |\*\*\*).*`,   // messages, and the further lines of an error
		`^(The versions|Ring \w+ needs|Ring \w+: the ).*`, // results and next steps
		`^ +signet .*`, // commands
		`^  (replicas|verifiers|the former)[^(\n]*`, // the remaining exposure
		`version \d+ \(.*tokens`,
		`no public key.*`,
	}, "|"))
	writes := regexp.MustCompile(`(?m)^done: .*`)
	unknown := strings.Repeat("A", 43)

	nothing := func(*testing.T, *keysFixture) {}
	rotated := func(_ *testing.T, f *keysFixture) { f.rotateLongAgo() }
	waiting := func(_ *testing.T, f *keysFixture) { f.Vault.Rotate("es") }
	retired := func(_ *testing.T, f *keysFixture) {
		f.rotateLongAgo()
		f.Vault.Retire("es", 2)
	}
	exportable := func(_ *testing.T, f *keysFixture) { f.Vault.SetFlags("es", vaulttest.KeyFlags{Exportable: true}) }
	deny := func(path string) func(*testing.T, *keysFixture) {
		return func(_ *testing.T, f *keysFixture) {
			f.rotateLongAgo()
			f.deny("transit/keys/es/" + path)
		}
	}
	otherKeys := func(t *testing.T, f *keysFixture) {
		t.Helper()
		f.addHS256Ring(t)
		f.addSettings(t, profileSettings+"keys: {copies: [https://mirror.example.com/jwks.json], former: {file: /former.json, until: "+time.Now().Add(time.Hour).UTC().Format(time.RFC3339)+"}}\n")
	}

	for name, c := range map[string]struct {
		prepare func(*testing.T, *keysFixture)
		line    string
		code    int
	}{
		"revoke":                {nothing, "revoke --all", clitest.ExitOK},
		"revoke, other keys":    {otherKeys, "revoke --all", clitest.ExitOK},
		"revoke, older version": {rotated, "revoke --version 2", clitest.ExitOK},
		"revoke, retired":       {retired, "revoke --version 1", clitest.ExitOK},
		"revoke, unknown kid":   {nothing, "revoke --kid " + unknown, clitest.ExitFailed},
		"revoke, exportable":    {exportable, "revoke --all", clitest.ExitOK},
		"revoke, no Redis":      {func(_ *testing.T, f *keysFixture) { f.Redis.SetError("ERR unavailable") }, "revoke --all", clitest.ExitFailed},
		"revoke, no rotation":   {deny("rotate"), "revoke --all", clitest.ExitFailed},
		"revoke, no trim":       {deny("trim"), "revoke --all", clitest.ExitFailed},
		"rotate, blocked":       {waiting, "rotate", clitest.ExitFailed},
		"rotate, forced":        {waiting, "rotate --force", clitest.ExitOK},
		"rotate, exportable":    {exportable, "rotate", clitest.ExitOK},
		"retire, first run":     {rotated, "retire", clitest.ExitOK},
		"retire, forced":        {rotated, "retire --force", clitest.ExitOK},
		"trim, blocked":         {retired, "trim", clitest.ExitFailed},
		"trim, forced":          {retired, "trim --force", clitest.ExitOK},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(onTerminal bool) string {
				f := newKeysFixture(t)
				c.prepare(t, f)
				return f.run(t, onTerminal, c.code, c.line)
			}
			piped, screen := run(false), run(true)

			want := mustShow.FindAllString(piped, -1)
			if len(want) == 0 {
				t.Fatalf("the piped output has nothing to compare:\n%s", piped)
			}
			if c.code != clitest.ExitOK {
				want = append(want, writes.FindAllString(piped, -1)...)
			}
			for _, text := range want {
				logged := strings.HasPrefix(text, "note: keys: removing version") // the terminal gets a JWK instead
				if !logged && !strings.Contains(strings.Join(strings.Fields(screen), " "), strings.Join(strings.Fields(text), " ")) {
					t.Errorf("the terminal lacks %q:\n%s", text, screen)
				}
			}
			expect.Equal(t, "public keys", strings.Count(screen, "\nJWK\n"), strings.Count(piped, "\nJWK\n"))
		})
	}
}

// The plan is the only place that shows a kid which no ring has, before it is revoked.
func TestFoldedPlanNamesEachKIDOnce(t *testing.T) {
	f := newKeysFixture(t)
	known, unknown := f.kids(t)["es"][1], strings.Repeat("A", 43)

	plan := signet.RunOnTerminal(t, 80, "no\n", clitest.ExitFailed, "keys", "revoke", "--kid="+known+","+unknown, "--config", f.Config)

	expect.Equal(t, "mentions of the ring's kid", strings.Count(plan, known), 1)
	clitest.WantContains(t, plan, "Vault):\n  "+unknown+"\n")
}

func TestDryRunShowsWritesOnTerminal(t *testing.T) {
	screen := newKeysFixture(t).run(t, true, clitest.ExitOK, "revoke --all --dry-run")

	clitest.WantContains(t, screen, "1. transit/keys/es/rotate", "3. transit/keys/es/trim")
}

func TestRevokedExportableRingEndsWithItsWarning(t *testing.T) {
	f := newKeysFixture(t)
	f.Vault.SetFlags("es", vaulttest.KeyFlags{Exportable: true})

	screen := f.run(t, true, clitest.ExitOK, "revoke --all")

	clitest.WantContains(t, screen[strings.LastIndex(screen, "\n\n"):], "Ring es needs a new name")
}
