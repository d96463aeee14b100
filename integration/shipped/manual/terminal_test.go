package manual

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// billingAudience is the API audience used in the manual's examples.
const billingAudience = "https://billing.example.com"

// A terminal runs commands from the manual in a given directory, with signet, vault and sudo in
// PATH. It inherits no other environment variables, so the commands never use the
// developer's Vault or proxy settings.
type terminal struct {
	dir string
	env []string

	checkStderr func(t *testing.T, stderr string) // optional; called by run
}

func newTerminal(t *testing.T, dir string) terminal {
	t.Helper()
	harness.NeedProgram(t, "curl", "curl")
	home := t.TempDir()
	harness.InstallVaultCommand(t, home)
	if err := os.Symlink(harness.SignetForCommands(t), filepath.Join(home, "signet")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(home, "sudo"), []byte(fakeSudo), 0o700); err != nil {
		t.Fatal(err)
	}
	// Make curl retry, because replicas return 503 when Redis is slow, which happens on a
	// busy machine.
	testutil.WriteIn(t, home, ".curlrc", "silent\nshow-error\nfail\nretry = 5\n")
	return terminal{dir: dir, env: []string{"HOME=" + home, "PATH=" + home + ":" + os.Getenv("PATH")}}
}

// withVault returns a copy of term that uses the given Vault server and token.
func (term terminal) withVault(vault *harness.Vault, token string) terminal {
	term.env = slices.Concat(term.env, []string{"VAULT_ADDR=" + vault.Addr, "VAULT_TOKEN=" + token})
	return term
}

// withStack is like withVault, but uses the address in the stack's configuration, because signet
// changes Vault through no other.
func (term terminal) withStack(stack *harness.Stack, token string) terminal {
	term.env = slices.Concat(term.env, []string{"VAULT_ADDR=http://" + stack.VaultLink.Addr, "VAULT_TOKEN=" + token})
	return term
}

// fakeSudo runs a command as the current user.
const fakeSudo = `#!/bin/sh
[ "$1" != -E ] || shift
exec "$@"
`

// fakeSSH makes "ssh HOST sudo COMMAND" run COMMAND in the subdirectory HOST, without the
// caller's Vault token.
const fakeSSH = `ssh() (cd "$1" && shift && unset VAULT_ADDR VAULT_TOKEN && "$@")
`

// run executes commands in a shell and returns their stdout. It fails the test if a command
// fails.
func (term terminal) run(t *testing.T, commands string) string {
	t.Helper()
	requireLocal(t, commands)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-euc", fakeSSH+commands)
	var stderr strings.Builder
	cmd.Dir, cmd.Env, cmd.Stderr, cmd.WaitDelay = term.dir, term.env, &stderr, time.Second
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", commands, err, out, &stderr)
	}
	if term.checkStderr != nil {
		term.checkStderr(t, stderr.String())
	}
	return string(out)
}

// screen is like run, but returns what a terminal of 80 columns shows, including stderr.
func (term terminal) screen(t *testing.T, commands string) string {
	t.Helper()
	harness.NeedProgram(t, "bsdutils", "script", "--version")
	requireLocal(t, commands)
	term.env = slices.Concat(term.env, []string{"TERM=xterm", "NO_COLOR=1", "COMMANDS=" + fakeSSH + commands})
	out := term.run(t, `script -qec 'stty cols 80 rows 24 && sh -euc "$COMMANDS"' /dev/null`)
	return strings.ReplaceAll(out, "\r", "")
}

// start starts a long-running command, which runs until the test ends.
func (term terminal) start(t *testing.T, command string) *harness.Child {
	t.Helper()
	requireLocal(t, command)
	args := slices.Concat([]string{"-i"}, term.env, []string{"sh", "-euc", `cd "$0"; exec ` + command, term.dir})
	return harness.StartChild(t, "signet", "env", args...)
}

var (
	// exampleIdentifier matches audiences, SPIFFE IDs and email addresses, which commands never connect to.
	exampleIdentifier = regexp.MustCompile(`(audience[ =]|"audience": \[")https://[\w.]+|spiffe://[\w.]+|alice@example\.com`)
	exampleTarget     = regexp.MustCompile(`\S*(example\.com|/etc/signet|/var/run)\S*`)
)

// requireLocal fails the test if the commands still refer to one of the manual's example
// servers or system directories.
func requireLocal(t *testing.T, commands string) {
	t.Helper()
	if target := exampleTarget.FindString(exampleIdentifier.ReplaceAllString(commands, "")); target != "" {
		t.Fatalf("the test does not replace %s in:\n%s", target, commands)
	}
}

// printedSecret returns the client secret in the output of `signet init` or `signet client
// new`.
func printedSecret(t *testing.T, out string) string {
	t.Helper()
	secret := regexp.MustCompile(`sgc_[\w-]+`).FindString(out)
	if secret == "" {
		t.Fatalf("no client secret in:\n%s", out)
	}
	return secret
}
