package integration_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil"
)

// shells lists the commands that start each interactive shell without the user's startup
// files.
var shells = [][]string{{"sh", "-i"}, {"bash", "--norc", "--noediting", "-i"}, {"zsh", "-f", "-i"}}

// forEachShell runs test with each installed shell in turn.
func forEachShell(t *testing.T, test func(t *testing.T, shell []string)) {
	t.Helper()
	for _, shell := range shells {
		t.Run(shell[0], func(t *testing.T) {
			integration.NeedProgram(t, shell[0], shell[0])
			test(t, shell)
		})
	}
}

// paste feeds commands to an interactive shell and returns its output. It fails the test if
// a command fails. Interactive shells parse differently from scripts: zsh does not treat #
// as a comment, and bash and zsh expand ! from history.
func paste(t *testing.T, shell []string, text string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, shell[0], shell[1:]...)
	cmd.Dir = integration.Root()
	cmd.Env = append(os.Environ(), "ENV=", "HISTFILE=", "PS1=", "PS2=")
	cmd.Stdin = strings.NewReader("set -eu\n" + text + "\necho end of commands\n")
	raw, err := cmd.CombinedOutput()
	out := string(raw)
	// A shell does not always exit on a parse error, even with "set -e", so also search the
	// output for parse errors.
	parseError := regexp.MustCompile(`(?m)^.*(event not found|syntax error|parse error).*$`).FindString(out)
	reachedEnd := regexp.MustCompile(`(?m)^.*end of commands\r?$`).MatchString(out)
	if err != nil || parseError != "" || !reachedEnd {
		t.Fatalf("%s: command failed: %v %s\n%s", shell[0], err, parseError, out)
	}
	return out
}

// pageCommands returns the concatenated sh code blocks of a Markdown page.
func pageCommands(t *testing.T, page string) string {
	t.Helper()
	raw := testutil.ReadFile(t, filepath.Join(integration.Root(), page))
	var all strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```$").FindAllStringSubmatch(string(raw), -1) {
		all.WriteString(block[1])
	}
	if all.Len() == 0 {
		t.Fatalf("no commands in %s", page)
	}
	return all.String()
}

// TestREADME pastes commands into each shell and runs them against a devstack. The commands
// come from README.md, docs/tour.md, docs/audit.md and the output of "make run".
func TestREADME(t *testing.T) {
	t.Parallel()
	integration.NeedProgram(t, "curl", "curl")
	integration.NeedProgram(t, "jq", "jq")
	python := needPyJWT(t)
	devstack := integration.StartDevstack(t)
	signet := integration.SignetBinary(t)
	forDevstack := strings.NewReplacer(
		". .devstack/env", ". "+devstack.Dir+"/env", "bin/signet ", signet+" ", "python3 ", python+" ",
		// The previous shell's commands have just rotated the key, so rotating it again
		// requires --force.
		" --yes", " --yes --force",
	)
	forAudit := strings.NewReplacer(
		"signet audit", signet+" audit", " signet.yaml", " $SIGNET_CONFIG", " audit.log", " $SIGNET_VAULT_LOG",
		" report.html", " "+devstack.Dir+"/report.html",
	)
	commands := forDevstack.Replace(pageCommands(t, "README.md")+pageCommands(t, "docs/tour.md")) + forAudit.Replace(pageCommands(t, "docs/audit.md"))
	// The commands that `make run` prints are indented.
	instructions := regexp.MustCompile(`(?s)In another terminal:\n(.*)`).FindString(devstack.Output())
	printedCommands := strings.Join(regexp.MustCompile(`(?m)^  .*$`).FindAllString(instructions, -1), "\n")
	forEachShell(t, func(t *testing.T, shell []string) {
		out := paste(t, shell, commands)
		for what, pattern := range map[string]string{
			"a verified token":                  `\{'iss': 'http://.*'sub': 'demo'`,
			"an active token before the replay": `"active":true`,
			"inactive tokens after the replay":  `(?s)invalid_grant.*invalid_grant.*\{"active":false\}.*\{"active":false\}`,
			"the revoked sessions":              `"label":"Firefox on Linux"`,
			"that both logs agree":              `(?s)no findings.*no findings`,
			"the trace of a token":              `SIGNED: Vault signed the token`,
			"the audit report":                  `report\.html: \d+ tokens`,
			"the ring's key versions":           `signet-es256 +\d +\S{43} +published`,
		} {
			if !regexp.MustCompile(pattern).MatchString(out) {
				t.Errorf("the README's commands do not show %s (%s):\n%s", what, pattern, out)
			}
		}
		out = paste(t, shell, forDevstack.Replace(printedCommands))
		if !strings.Contains(out, `"access_token"`) || strings.Contains(out, `"error"`) {
			t.Errorf("the commands printed by `make run` failed:\n%s", out)
		}
	})
}

// TestDocs pastes the commands from docs/api.md and docs/vault.md into each shell and runs
// them against a devstack. The commands must tolerate a trailing slash in VAULT_ADDR.
func TestDocs(t *testing.T) {
	t.Parallel()
	integration.NeedProgram(t, "curl", "curl")
	devstack := integration.StartDevstack(t)
	binDir := t.TempDir()
	installVaultCommand(t, binDir)
	commands := pageCommands(t, "docs/api.md") + pageCommands(t, "docs/vault.md")
	environment := ". " + devstack.Dir + "/env\nVAULT_ADDR=$VAULT_ADDR/\nPATH=" + binDir + ":$PATH\n"
	forEachShell(t, func(t *testing.T, shell []string) {
		forDevstack := strings.NewReplacer(
			"@keeper/", "@"+devstack.Dir+"/keeper/", "https://tokens.example.com", "$SIGNET_URL",
			// Audit device paths must be unique, so each shell uses a different path.
			"audit enable file", "audit enable -path="+shell[0]+" file", "/var/log/vault/audit.log", devstack.Dir+"/logs/"+shell[0],
		)
		out := paste(t, shell, environment+forDevstack.Replace(commands))
		if strings.Contains(out, `"errors"`) || strings.Contains(out, "no changes were made") {
			t.Errorf("the documented commands failed:\n%s", out)
		}
	})
}
