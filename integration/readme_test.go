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
	"signet/testutil/filetest"
)

// shells are the commands that start the shells in which people paste commands. Their flags
// make them interactive, and keep them from reading the user's own startup files.
var shells = [][]string{{"sh", "-i"}, {"bash", "--norc", "--noediting", "-i"}, {"zsh", "-f", "-i"}}

// eachShell runs a subtest with each shell, one after another. It skips the shells that this machine lacks.
func eachShell(t *testing.T, test func(t *testing.T, shell []string)) {
	t.Helper()
	for _, shell := range shells {
		t.Run(shell[0], func(t *testing.T) {
			integration.NeedProgram(t, shell[0], shell[0])
			test(t, shell)
		})
	}
}

// paste gives commands to an interactive shell, and returns the shell's output. It fails the test
// if a command fails. The shell is interactive because people paste commands into interactive
// shells, which read some characters differently: zsh does not take # for the beginning of a
// comment, and bash and zsh replace ! by an earlier command.
func paste(t *testing.T, shell []string, text string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, shell[0], shell[1:]...)
	cmd.Dir = integration.Root()
	cmd.Env = append(os.Environ(), "ENV=", "HISTFILE=", "PS1=", "PS2=")
	cmd.Stdin = strings.NewReader("set -eu\n" + text + "\necho typed to the end\n")
	raw, err := cmd.CombinedOutput()
	out := string(raw)
	// With `set -e` the shell ends when a command fails. But it may go on after a line that it
	// cannot parse, so look for its complaints too.
	unparsed := regexp.MustCompile(`(?m)^.*(event not found|syntax error|parse error).*$`).FindString(out)
	reachedEnd := regexp.MustCompile(`(?m)^.*typed to the end\r?$`).MatchString(out)
	if err != nil || unparsed != "" || !reachedEnd {
		t.Fatalf("%s: a command fails: %v %s\n%s", shell[0], err, unparsed, out)
	}
	return out
}

// commandsOf returns the commands in the `sh` blocks of a page, one after another.
func commandsOf(t *testing.T, page string) string {
	t.Helper()
	raw := filetest.Read(t, filepath.Join(integration.Root(), page))
	var all strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```$").FindAllStringSubmatch(string(raw), -1) {
		all.WriteString(block[1])
	}
	if all.Len() == 0 {
		t.Fatalf("no commands in %s", page)
	}
	return all.String()
}

// TestREADME pastes the commands of the README, the tour and the page about audits into each shell,
// and then the commands that `make run` prints. All these commands need a running devstack.
func TestREADME(t *testing.T) {
	t.Parallel()
	integration.NeedProgram(t, "curl", "curl")
	integration.NeedProgram(t, "jq", "jq")
	python := needPyJWT(t)
	devstack := integration.StartDevstack(t)
	signet := integration.SignetBinary(t)
	forDevstack := strings.NewReplacer(
		". .devstack/env", ". "+devstack.Dir+"/env", "bin/signet ", signet+" ", "python3 ", python+" ",
		// Without --force a rotation is refused, because the last shell has just rotated the key.
		" --yes", " --yes --force",
	)
	forAudit := strings.NewReplacer(
		"signet audit", signet+" audit", " signet.yaml", " $SIGNET_CONFIG", " audit.log", " $SIGNET_VAULT_LOG",
		" report.html", " "+devstack.Dir+"/report.html",
	)
	commands := forDevstack.Replace(commandsOf(t, "README.md")+commandsOf(t, "docs/tour.md")) + forAudit.Replace(commandsOf(t, "docs/audit.md"))
	// The commands that `make run` prints are indented.
	instructions := regexp.MustCompile(`(?s)In another terminal:\n(.*)`).FindString(devstack.Output())
	printedCommands := strings.Join(regexp.MustCompile(`(?m)^  .*$`).FindAllString(instructions, -1), "\n")
	eachShell(t, func(t *testing.T, shell []string) {
		out := paste(t, shell, commands)
		for what, pattern := range map[string]string{
			"a verified token":                `\{'iss': 'http://.*'sub': 'demo'`,
			"active before the replay":        `"active":true`,
			"inactive after it":               `(?s)invalid_grant.*invalid_grant.*\{"active":false\}.*\{"active":false\}`,
			"the ended sessions":              `"label":"Firefox on Linux"`,
			"that both logs agree":            `(?s)no findings.*no findings`,
			"the entry of a token":            `SIGNED: Vault signed the token`,
			"the audit report":                `report\.html: \d+ tokens`,
			"the list of the ring's versions": `signet-es256 +\d +\S{43} +published`,
		} {
			if !regexp.MustCompile(pattern).MatchString(out) {
				t.Errorf("the README's commands do not show %s (%s):\n%s", what, pattern, out)
			}
		}
		out = paste(t, shell, forDevstack.Replace(printedCommands))
		if !strings.Contains(out, `"access_token"`) || strings.Contains(out, `"error"`) {
			t.Errorf("what `make run` prints does not work:\n%s", out)
		}
	})
}

// TestDocs pastes the commands of the pages about the API, Vault and key rotation into each shell,
// with a running devstack. VAULT_ADDR ends in a slash, and the commands must work all the same.
func TestDocs(t *testing.T) {
	t.Parallel()
	integration.NeedProgram(t, "curl", "curl")
	devstack := integration.StartDevstack(t)
	programs := t.TempDir()
	installVaultCommand(t, programs)
	commands := commandsOf(t, "docs/api.md") + commandsOf(t, "docs/vault.md") + commandsOf(t, "docs/key-rotation.md")
	environment := ". " + devstack.Dir + "/env\nVAULT_ADDR=$VAULT_ADDR/\nPATH=" + programs + ":$PATH\n"
	eachShell(t, func(t *testing.T, shell []string) {
		forDevstack := strings.NewReplacer(
			"@keeper/", "@"+devstack.Dir+"/keeper/", "https://tokens.example.com", "$SIGNET_URL",
			// Each shell enables an audit device of its own, since a name can be used only once.
			"audit enable file", "audit enable -path="+shell[0]+" file", "/var/log/vault/audit.log", devstack.Dir+"/logs/"+shell[0],
		)
		out := paste(t, shell, environment+forDevstack.Replace(commands))
		if strings.Contains(out, `"errors"`) || strings.Contains(out, "nothing was") {
			t.Errorf("the commands of the docs do not work:\n%s", out)
		}
	})
}
