package clitest

import (
	"bytes"
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
)

// These are the documented exit codes. They are duplicated here so that tests fail if the
// values in package cli change.
const (
	ExitOK     = 0
	ExitFailed = 1
	ExitUsage  = 2
	ExitFound  = 3
)

// AsMain is the environment variable that makes a test binary run as signet, for tests
// that need a separate process. See [Program.Main].
const AsMain = "SIGNET_TEST_AS_MAIN"

// A Program builds a fresh command tree for each command line.
type Program func() *cobra.Command

// New returns a Program with the real root command and only the given subcommands.
func New(constructors ...func() *cobra.Command) Program {
	return func() *cobra.Command {
		var commands []*cobra.Command
		for _, newCommand := range constructors {
			commands = append(commands, newCommand())
		}
		return cli.NewRoot("dev", commands...)
	}
}

// Exec runs a command line in this process and returns its exit code.
func (p Program) Exec(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return cli.Run(ctx, p(), args, stdout, stderr)
}

// Run runs a command line in this process and returns its output. It stops the test
// unless the exit code is wantCode.
func (p Program) Run(t *testing.T, wantCode int, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, errOut bytes.Buffer
	if code := p.Exec(t.Context(), args, &out, &errOut); code != wantCode {
		t.Fatalf("signet %q: got exit code %d, want %d\nstdout: %s\nstderr: %s", args, code, wantCode, &out, &errOut)
	}
	return out.String(), errOut.String()
}

// Main implements TestMain. It runs the program instead of the tests if [AsMain] is set.
func (p Program) Main(m *testing.M) {
	if os.Getenv(AsMain) != "" {
		os.Exit(p.Exec(cli.SignalContext(), os.Args[1:], os.Stdout, os.Stderr))
	}
	m.Run()
}

// WithDefaults appends each default, such as "--by=Ann", unless args has that flag. A test
// cannot override a flag by repeating it, because that is a usage error.
func WithDefaults(args []string, defaults ...string) []string {
	args = slices.Clone(args)
	for _, flag := range defaults {
		name, _, _ := strings.Cut(flag, "=")
		if !slices.ContainsFunc(args, func(arg string) bool { return arg == name || strings.HasPrefix(arg, name+"=") }) {
			args = append(args, flag)
		}
	}
	return args
}
