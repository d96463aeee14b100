package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

const longClientID = "billing-reconciliation-nightly-worker-eu-central-1"

// enterDeployment changes to the directory of a deployment that has one client.
func enterDeployment(t *testing.T) {
	t.Helper()
	t.Chdir(filepath.Dir(clitest.NewDeployment(t).Config))
	testutil.WriteFile(t, "signet.yaml", string(testutil.ReadFile(t, "signet.yaml"))+"audit: {file: records.jsonl}\n")
	testutil.WriteFile(t, "clients.yaml", "clients:\n")
	signet.Run(t, clitest.ExitOK, "client", "add", longClientID, "--audience", "https://api.example.com")
}

func TestScreensAreNotCut(t *testing.T) {
	const dryRun = `Dry run: .*\n\z`
	enterDeployment(t)

	// The commands depend on the earlier ones.
	for _, c := range []struct {
		line string
		code int
		want string // a pattern for the colored screen, so it also shows that data is plain
	}{
		{"client add orders --audience api", clitest.ExitOK, `^  sgc_[\w-]{43}$`},
		{"client secret " + longClientID, clitest.ExitOK, `^  sgc_[\w-]{43}$`},
		{"client list", clitest.ExitOK, "^" + longClientID},
		{"client access", clitest.ExitOK, `https://api\.example\.com`},
		{"client show " + longClientID, clitest.ExitOK, "client_credentials"},
		{"client remove orders --dry-run", clitest.ExitOK, dryRun},
		{"client add shop", clitest.ExitUsage, "`signet client add shop --audience \\S+`"},
		{"serve --check", clitest.ExitFound, "--without-secrets"},
		{"check", clitest.ExitFound, `^\x1b\[1;31m\d+ to do`},
		{"sessions revoke --dry-run --client " + longClientID, clitest.ExitOK, dryRun},
		{"sessions revoke-all", clitest.ExitFailed, "This cannot be undone"},
		{"keys revoke --all --dry-run", clitest.ExitOK, `warning:.*;\n  verifiers will reject its tokens`},
		{"keys revoke --all --yes", clitest.ExitOK, `^\{"use":\S+\}\n(?s:.*)have been deleted`},
		{"keys rotate --yes", clitest.ExitOK, `^Created version 3 of es\. Version 3 starts signing in \w+\.\n\z`},
		{"keys rotate --yes", clitest.ExitFailed, `already in progress(?s:.*)--force\sto\s+proceed\s+anyway\n\z`},
	} {
		t.Run(c.line, func(t *testing.T) {
			screen := signet.RunInColor(t, 80, "", c.code, strings.Fields(c.line)...)

			clitest.WantNotCut(t, screen, 80)
			if !regexp.MustCompile("(?m)" + c.want).MatchString(screen) {
				t.Errorf("got\n%s\nwant a match for %s", screen, c.want)
			}
		})
	}
}

// With ssh -t or docker run -t, a script has a terminal too.
func TestDataIsTheSameOnATerminal(t *testing.T) {
	enterDeployment(t)
	t.Setenv("VAULT_TOKEN", "") // so that vault init prints a script

	for _, line := range []string{"version", "completion bash", "client access -o json", "sessions list -o json", "vault init --dry-run"} {
		t.Run(line, func(t *testing.T) {
			piped, _ := signet.Run(t, clitest.ExitOK, strings.Fields(line)...)
			screen := signet.RunInColor(t, 20, "", clitest.ExitOK, strings.Fields(line)...)
			expect.Equal(t, "lines", strings.Split(screen, "\n"), strings.Split(piped, "\n"))
		})
	}
}

// A terminal merges stderr into stdout, so a script must be able to filter out each message.
func TestMessagesBesideDataAreTheSameOnATerminal(t *testing.T) {
	enterDeployment(t)
	signet.Run(t, clitest.ExitOK, "keys", "rotate", "--yes") // writes a record

	for line, code := range map[string]int{
		"keys list -o json --config missing.yaml":  clitest.ExitFailed,
		"client list -o json":                      clitest.ExitOK,
		"audit tokens -o csv --subject user:alice": clitest.ExitFailed,
		"audit report --format csv --period month": clitest.ExitUsage,
		"audit report --format json --period year": clitest.ExitUsage,
	} {
		t.Run(line, func(t *testing.T) {
			_, messages := signet.Run(t, code, strings.Fields(line)...)
			if messages == "" {
				t.Fatal("got no message")
			}

			screen := signet.RunInColor(t, 20, "", code, strings.Fields(line)...)

			clitest.WantContains(t, screen, strings.Split(messages, "\n")...)
		})
	}
}

func TestColorCanBeTurnedOff(t *testing.T) {
	for _, c := range []struct {
		variable, value string
		colored         bool
	}{
		{"TERM", "xterm", true},
		{"TERM", "dumb", false},
		{"NO_COLOR", "1", false},
	} {
		t.Run(c.variable+"="+c.value, func(t *testing.T) {
			t.Setenv(c.variable, c.value)
			screen := signet.RunInColor(t, 80, "", clitest.ExitUsage, "kyes")
			expect.Equal(t, "colored", strings.Contains(screen, "\x1b"), c.colored)
		})
	}
}

func TestRejectedEntryIsNotCut(t *testing.T) {
	enterDeployment(t)
	testutil.WriteFile(t, "clients.yaml", "clients: [{id: "+longClientID+", ttl: 3d}]")

	screen := signet.RunOnTerminal(t, 80, "", clitest.ExitFound, "client", "access")

	clitest.WantContains(t, screen, "rejected: ")
	clitest.WantNotCut(t, screen, 80)
}
