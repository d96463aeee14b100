// Package subprocess starts child processes that do not outlive their parent.
//
// The source is internal/subprocess, from which `go generate` makes devstack/subprocess. The
// devstack needs a copy, because requiring the main module would upgrade Vault's dependencies.
package subprocess

import (
	"fmt"
	"os/exec"
	"strconv"
	"syscall"
)

// Start starts cmd and arranges for it to be killed when the current process ends, even by
// SIGKILL. The caller must call wait once, in place of cmd.Wait.
func Start(cmd *exec.Cmd) (wait func() error, err error) { return start(cmd) }

// start is replaced on Linux.
var start = startWatched

// startWatched implements Start on any Unix system. A shell reads from a pipe that only the
// current process can write to, and kills the child when the pipe closes.
func startWatched(cmd *exec.Cmd) (wait func() error, err error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	watcher := exec.Command("/bin/sh", "-c", `read -r line; kill -s KILL "$0"`, strconv.Itoa(cmd.Process.Pid)) //nolint:gosec,noctx // the argument is a number; wait ends the shell
	// A separate process group lets the watcher survive Ctrl-C.
	watcher.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err = watcher.StdinPipe(); err == nil { // stays open until watcher.Wait
		err = watcher.Start()
	}
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return nil, fmt.Errorf("starting a shell to watch %s: %w", cmd.Path, err)
	}

	return func() error {
		err := cmd.Wait()
		// Kill the watcher before its pipe closes, because the child's PID can now be reused.
		_ = watcher.Process.Kill()
		_ = watcher.Wait()
		return err
	}, nil
}
