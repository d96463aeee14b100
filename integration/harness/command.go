package harness

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// A Command runs one-shot signet commands. The zero value runs the binary built from this
// source tree and does not pass it a Vault token.
type Command struct {
	VaultToken string
	Env        []string // additional environment variables
	Dir        string   // defaults to the test's package directory
	Stdin      string
	Program    string // path of an alternative signet binary
}

// Run runs a command to completion. The command uses the Vault address from its
// configuration file, unless it only reads and c.Env sets VAULT_ADDR. Run fails the test if the
// command prints c.VaultToken or reports a data race.
func (c Command) Run(t testing.TB, args ...string) Result {
	t.Helper()
	program := c.Program
	if program == "" {
		program = SignetBinary(t)
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = c.Dir
	cmd.Stdin = strings.NewReader(c.Stdin)
	cmd.Env = append(os.Environ(), "VAULT_TOKEN="+c.VaultToken)
	cmd.Env = append(cmd.Env, c.Env...)
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	r := Result{
		Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode(),
		command: "signet " + strings.Join(args, " "),
	}
	// Skip the leak check for the tests' root token, an ordinary word that may appear in
	// any output.
	checkForLeak := len(c.VaultToken) > len(rootToken)
	if checkForLeak && strings.Contains(r.Output(), c.VaultToken) {
		t.Errorf("%s printed the Vault token", r.command)
	}
	if strings.Contains(r.Stderr, "DATA RACE") {
		t.Errorf("%s: %s", r.command, r.Stderr)
	}
	return r
}

// A Result is a command's exit code and output.
type Result struct {
	Stdout, Stderr string
	Code           int

	command string
}

// Output returns stdout followed by stderr.
func (r Result) Output() string { return r.Stdout + r.Stderr }

// Want fails the test unless the command exited with the given code and its output contains
// each of the given strings. It returns r.
func (r Result) Want(t testing.TB, code int, texts ...string) Result {
	t.Helper()
	if r.Code != code {
		t.Fatalf("%s: exit code %d, want %d\n%s", r.command, r.Code, code, r.Output())
	}
	for _, text := range texts {
		if !strings.Contains(r.Output(), text) {
			t.Errorf("%s: output does not contain %q:\n%s", r.command, text, r.Output())
		}
	}
	return r
}
