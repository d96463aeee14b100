//go:build cluster

package cluster

import (
	"bytes"
	"context"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/testutil"
)

// timeout bounds each command and each wait. It is generous, because the cluster may share two
// cores with the tests.
const timeout = 3 * time.Minute

// A shell runs commands in a directory of its own, as a reader of the manual would.
type shell struct {
	t        *testing.T
	dir      string
	env      []string
	replacer *strings.Replacer // applied to every command and file
}

func newShell(t *testing.T, env []string) *shell {
	return &shell{t: t, dir: t.TempDir(), env: env, replacer: strings.NewReplacer()}
}

func (s *shell) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-ec", s.replacer.Replace(script))
	cmd.Dir, cmd.Env = s.dir, s.env
	cmd.WaitDelay = time.Second
	return cmd
}

func (s *shell) output(ctx context.Context, script string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var out, errOut bytes.Buffer
	cmd := s.command(ctx, script)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err = cmd.Run()
	return out.String(), errOut.String(), err
}

// try runs script and returns its standard output followed by its standard error.
func (s *shell) try(script string) (string, error) {
	stdout, stderr, err := s.output(s.t.Context(), script)
	return stdout + stderr, err
}

// run returns the standard output of script, and stops the test if script fails.
func (s *shell) run(script string) string {
	s.t.Helper()
	stdout, stderr, err := s.output(s.t.Context(), script)
	if err != nil {
		s.t.Fatalf("%s: %v\n%s%s", script, err, stdout, stderr)
	}
	return strings.TrimSpace(stdout)
}

// wantFailure stops the test unless script fails and prints all of the given strings. It returns
// the output.
func (s *shell) wantFailure(script string, want ...string) string {
	s.t.Helper()
	out, err := s.try(script)
	if err == nil {
		s.t.Fatalf("%s succeeded, want it to fail with %q:\n%s", script, want, out)
	}
	for _, part := range want {
		if !strings.Contains(out, part) {
			s.t.Fatalf("%s did not print %q:\n%s", script, part, out)
		}
	}
	return out
}

// cleanUp runs script after the test's context is done, and returns its output.
func (s *shell) cleanUp(script string) string {
	stdout, stderr, err := s.output(context.WithoutCancel(s.t.Context()), script)
	if err != nil {
		s.t.Errorf("%s: %v\n%s", script, err, stderr)
	}
	return stdout
}

// await repeats script until it succeeds and its output matches pattern. It returns the output.
func (s *shell) await(script, pattern string) string {
	s.t.Helper()
	want := regexp.MustCompile(pattern)
	deadline := time.Now().Add(timeout)
	ticks := time.Tick(time.Second) // testutil.PollUntil would start kubectl without a pause
	for {
		out, err := s.try(script)
		if err == nil && want.MatchString(out) {
			return out
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s did not print %q within %s: %v\n%s", script, pattern, timeout, err, out)
		}
		<-ticks
	}
}

// start runs a single command in the background until the test ends.
func (s *shell) start(command string, stdout io.Writer) {
	s.t.Helper()
	cmd := s.command(s.t.Context(), "exec "+command)
	cmd.Stdout = stdout
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
}

// forward starts a `kubectl port-forward` command and returns its local address.
func (s *shell) forward(command string) string {
	s.t.Helper()
	var out testutil.LogBuffer
	s.start(command+" 2>&1", &out)
	address := regexp.MustCompile(`(127\.0\.0\.1:\d+) ->`)
	testutil.PollUntil(s.t, timeout, command, func() bool { return address.MatchString(out.String()) }, &out)
	return address.FindStringSubmatch(out.String())[1]
}

func (s *shell) write(name, text string) {
	s.t.Helper()
	testutil.WriteIn(s.t, s.dir, name, s.replacer.Replace(text))
}
