package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"signet/testutil/realtest"
)

// In this test, the test process acts as the devstack and starts a child process named
// signet.
func TestProcesses(t *testing.T) {
	t.Parallel()
	realtest.NeedLinux(t, "/proc")
	sleep, err := exec.LookPath("sleep")
	if err != nil {
		t.Fatal(err)
	}
	signet := filepath.Join(t.TempDir(), "signet")

	if err := os.Symlink(sleep, signet); err != nil {
		t.Fatal(err)
	}
	if p := findProcesses(os.Getpid(), os.Getpid()); p.pids[signetProcess] != 0 || p.note == "" {
		t.Errorf("found a signet process before one was started: %+v", p)
	}

	cmd := exec.CommandContext(t.Context(), signet, "60")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	p := findProcesses(os.Getpid(), os.Getpid())
	if p.pids[signetProcess] != cmd.Process.Pid {
		t.Errorf("got %+v, want PID %d", p, cmd.Process.Pid)
	}

	p.resetPeaks()
	if usages := p.read(); usages[signetProcess].peak <= 0 || usages[loadProcess].cpu <= 0 {
		t.Errorf("got %+v, want signet's peak memory and this process's CPU time", usages)
	}

	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if usages := p.read(); len(usages) != len(p.pids)-1 {
		t.Errorf("got %+v, want every process except the one that exited", usages)
	}
}
