package stack

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"signet/devstack/subprocess"
)

// stopTimeout is the grace period between SIGTERM and SIGKILL.
const stopTimeout = 10 * time.Second

// A program describes a command to run.
type program struct {
	Name string // used in messages
	Path string
	Args []string
	Env  []string // defaults to cleanEnv()
	Log  string   // path of the output file
}

// A child is the process started for a program. The child is killed if the current
// process exits first.
type child struct {
	name, log string
	process   *os.Process
	done      chan struct{} // closed when the program exits
	err       error         // result of Wait; valid once done is closed
}

func (p program) start() (*child, error) {
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("opening the log of %s: %w", p.Name, err)
	}
	// The child gets its own descriptor.
	defer func() { _ = log.Close() }()
	cmd := exec.Command(p.Path, p.Args...) //nolint:gosec,noctx // the user's own programs; stop sends SIGTERM first
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = p.Env
	if cmd.Env == nil {
		cmd.Env = cleanEnv()
	}
	// A separate process group shields the child from Ctrl-C, so that the parent can stop its
	// children in the right order.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	wait, err := subprocess.Start(cmd)
	if err != nil {
		return nil, fmt.Errorf("starting %s: %w", p.Name, err)
	}
	c := &child{name: p.Name, log: p.Log, process: cmd.Process, done: make(chan struct{})}
	go func() {
		c.err = wait()
		close(c.done)
	}()
	return c, nil
}

// run runs the program to completion. A nonzero exit status is an error.
func (p program) run(ctx context.Context) error {
	c, err := p.start()
	if err != nil {
		return err
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		c.stop()
		return context.Cause(ctx)
	}
	if c.err != nil {
		return c.exitError()
	}
	return nil
}

// stop sends SIGTERM and waits for the child to exit. If the child is still running after
// stopTimeout, stop sends SIGKILL.
func (c *child) stop() {
	_ = c.process.Signal(syscall.SIGTERM) // fails only if the child has exited
	timeout := time.NewTimer(stopTimeout)
	defer timeout.Stop()
	select {
	case <-c.done:
	case <-timeout.C:
		_ = c.process.Kill()
		<-c.done
	}
}

// exitError returns an error that describes how the child exited and includes the tail of
// its log.
func (c *child) exitError() error {
	status := "exit status 0"
	if c.err != nil {
		status = c.err.Error()
	}
	return fmt.Errorf("%s exited (%s); last lines of %s:\n%s", c.name, status, c.log, c.logTail())
}

func (c *child) logTail() string {
	const maxLength = 4000 // bytes
	text, err := os.ReadFile(filepath.Clean(c.log))
	if err != nil {
		return err.Error()
	}
	text = bytes.TrimSpace(text)
	if len(text) > maxLength {
		text = text[len(text)-maxLength:]
	}
	return string(text)
}

// cleanEnv returns the current environment with the extra variables appended. It drops
// inherited VAULT_*, BAO_* and SIGNET_* variables, which the user may have set for
// another deployment.
func cleanEnv(extra ...string) []string {
	var env []string
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "VAULT_") && !strings.HasPrefix(variable, "BAO_") && !strings.HasPrefix(variable, "SIGNET_") {
			env = append(env, variable)
		}
	}
	return append(env, extra...)
}
