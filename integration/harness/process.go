package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"signet/internal/subprocess"
	"signet/testutil"
	"signet/testutil/realtest"
)

// A Child is a process that is stopped when its test ends or the test binary is killed.
type Child struct {
	cmd  *exec.Cmd
	log  *testutil.LogBuffer
	done chan struct{} // closed when the process exits
}

// StartChild starts a program and kills it when the test ends. If the test fails, the
// program's output is saved to a file.
func StartChild(t testing.TB, name, path string, args ...string) *Child {
	t.Helper()
	realtest.Use(t, name)
	c := startProcess(t, name, os.Environ(), path, args...)
	t.Cleanup(c.Kill) // runs before the cleanup that startProcess registered
	return c
}

// startProcess is like StartChild but stops the program with SIGTERM instead of killing it.
func startProcess(t testing.TB, name string, env []string, path string, args ...string) *Child {
	t.Helper()
	c := &Child{log: &testutil.LogBuffer{}, done: make(chan struct{})}
	c.cmd = exec.Command(path, args...) //nolint:noctx // terminated by Stop
	c.cmd.Stdout, c.cmd.Stderr = c.log, c.log
	c.cmd.Env = env
	wait, err := subprocess.Start(c.cmd)
	if err != nil {
		t.Fatalf("starting %s: %v", name, err)
	}
	go func() {
		_ = wait() // the output is more informative than this error
		close(c.done)
	}()
	t.Cleanup(func() {
		c.Stop(t)
		if t.Failed() {
			t.Logf("output of %s: %s", name, writeLogFile(t, name, c.Log()))
		}
	})
	return c
}

// Kill sends SIGKILL to simulate a crash and waits for the process to exit. It is
// idempotent.
func (c *Child) Kill() {
	_ = c.cmd.Process.Kill() // fails only if the process has exited
	<-c.done
}

// Log returns what the process has printed so far.
func (c *Child) Log() string { return c.log.String() }

// Stop sends SIGTERM. If the process is still running after 15 seconds, Stop kills it
// and fails the test.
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
		t.Errorf("%s did not exit within 15s of SIGTERM", c.cmd.Path)
	}
}

// Exited reports whether the process has exited.
func (c *Child) Exited() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// writeLogFile saves a program's output under bin/logs, so that it does not drown out the
// test's own messages. It returns the path of the file or, on failure, the text of the
// error.
func writeLogFile(t testing.TB, name, log string) string {
	t.Helper()
	dir := filepath.Join(testutil.Root(), "bin", "logs", strings.ReplaceAll(t.Name(), "/", "_"))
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

// tail returns the last n bytes of text.
func tail(text string, n int) string {
	if len(text) <= n {
		return text
	}
	return "... " + strings.TrimSpace(text[len(text)-n:])
}

// Eventually polls condition and fails the test if it does not become true within timeout.
// The description identifies the condition in the failure message.
func Eventually(t testing.TB, timeout time.Duration, description string, condition func() bool) {
	t.Helper()
	testutil.PollUntil(t, timeout, description, condition)
}
