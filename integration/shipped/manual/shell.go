package manual

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// Shells lists the commands that start each interactive shell without the user's startup
// files.
var Shells = [][]string{{"sh", "-i"}, {"bash", "--norc", "--noediting", "-i"}, {"zsh", "-f", "-i"}}

// ForEachShell runs test with each installed shell in turn.
func ForEachShell(t *testing.T, test func(t *testing.T, shell []string)) {
	t.Helper()
	for _, shell := range Shells {
		t.Run(shell[0], func(t *testing.T) {
			harness.NeedProgram(t, shell[0], shell[0])
			test(t, shell)
		})
	}
}

// Paste feeds commands to an interactive shell and returns its output. It fails the test if
// a command fails. Interactive Shells parse differently from scripts: zsh does not treat #
// as a comment, and bash and zsh expand ! from history.
func Paste(t *testing.T, shell []string, text string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, shell[0], shell[1:]...)
	cmd.Dir = testutil.Root()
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

// RunShell runs commands as a script in dir, with additional environment variables, and
// returns their stdout. It fails the test if a command fails.
func RunShell(t *testing.T, dir, commands string, env ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", commands)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, commands)
	}
	return string(out)
}

// NeedPyJWT is like [harness.NeedProgram] for a Python that has PyJWT.
func NeedPyJWT(t *testing.T) (python string) {
	t.Helper()
	return harness.NeedProgram(t, "python3-jwt python3-cryptography", "python3", "-c", "import jwt, cryptography")
}
