package subprocess

import (
	"os/exec"
	"runtime"
	"syscall"
)

func init() { start = startLinux }

// startLinux has the kernel kill the child, which also works in an image without a shell.
func startLinux(cmd *exec.Cmd) (wait func() error, err error) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL

	started, exited := make(chan error), make(chan struct{})
	go func() {
		// Pdeathsig is sent when the parent thread exits, not when the parent process does
		// (see prctl(2)), so this thread must outlive the child.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			<-exited
		}
	}()

	if err := <-started; err != nil {
		return nil, err
	}
	return func() error {
		defer close(exited)
		return cmd.Wait()
	}, nil
}
