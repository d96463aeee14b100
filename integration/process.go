package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"signet/testutil/logtest"
	"signet/testutil/polltest"
	"signet/testutil/realtest"
)

// Child is a process that ends with its test. It also ends if the test binary is killed.
type Child struct {
	cmd  *exec.Cmd
	log  *logtest.Buffer
	done chan struct{} // closed when the process has ended
}

// StartChild starts a program that a test needs, and kills it at the test's end. If the test
// fails, the program's output is kept in a file.
func StartChild(t testing.TB, name, path string, args ...string) *Child {
	t.Helper()
	realtest.Use(t, name)
	c := start(t, name, os.Environ(), path, args...)
	t.Cleanup(c.Kill) // runs before the cleanup of start, which then finds the process ended
	return c
}

// start starts a program that the harness needs, and ends it with SIGTERM at the test's end. If
// the test fails, the program's output is kept in a file.
func start(t testing.TB, name string, env []string, path string, args ...string) *Child {
	t.Helper()
	c := &Child{log: &logtest.Buffer{}, done: make(chan struct{})}
	c.cmd = exec.Command(path, args...) //nolint:noctx // Stop ends it, with SIGTERM first
	c.cmd.Stdout, c.cmd.Stderr = c.log, c.log
	c.cmd.Env = env
	// Pdeathsig ends the process if the test binary is killed.
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := c.cmd.Start(); err != nil {
		t.Fatalf("starting %s: %v", name, err)
	}
	go func() {
		_ = c.cmd.Wait() // the program's output says more than this error
		close(c.done)
	}()
	t.Cleanup(func() {
		c.Stop(t)
		if t.Failed() {
			t.Logf("what %s printed: %s", name, writeLogFile(t, name, c.Log()))
		}
	})
	return c
}

// Kill kills the process with SIGKILL, so that it ends as in a crash, and returns when it
// has ended. It may be called more than once.
func (c *Child) Kill() {
	_ = c.cmd.Process.Kill() // an error means that the process has ended already
	<-c.done
}

// Log returns what the process has printed so far.
func (c *Child) Log() string { return c.log.String() }

// Stop ends the process with SIGTERM, as an orchestrator does. If it has not ended after 15
// seconds, Stop kills it and fails the test.
func (c *Child) Stop(t testing.TB) {
	t.Helper()
	if c.Exited() {
		return
	}
	_ = c.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-c.done:
	case <-time.After(15 * time.Second):
		_ = c.cmd.Process.Kill()
		<-c.done
		t.Errorf("%s did not end within 15 s of SIGTERM", c.cmd.Path)
	}
}

// Exited reports whether the process has ended.
func (c *Child) Exited() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// writeLogFile writes a program's output to a new file below bin/logs and returns the file's
// path, or the reason why there is no file. In the output of `go test` a long log would hide
// the test's own messages.
func writeLogFile(t testing.TB, name, log string) string {
	t.Helper()
	dir := filepath.Join(Root(), "bin", "logs", strings.ReplaceAll(t.Name(), "/", "_"))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err.Error()
	}
	f, err := os.CreateTemp(dir, name+"-*.log")
	if err != nil {
		return err.Error()
	}
	defer func() { _ = f.Close() }()
	if _, err := f.WriteString(log); err != nil {
		return err.Error()
	}
	return f.Name()
}

// tail returns the last n bytes of a text.
func tail(text string, n int) string {
	if len(text) <= n {
		return text
	}
	return "... " + strings.TrimSpace(text[len(text)-n:])
}

// Eventually returns as soon as the condition holds. It fails the test if that takes longer
// than the given time. what names the condition in the message.
func Eventually(t testing.TB, within time.Duration, what string, condition func() bool) {
	t.Helper()
	polltest.Until(t, within, what, condition)
}
