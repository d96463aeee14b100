package subprocess

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"signet/testutil"
)

var variants = map[string]func(*exec.Cmd) (func() error, error){"native": Start, "portable": startWatched}

// parentVariable makes the test binary act as the parent. Its value is a key of variants.
const parentVariable = "SUBPROCESS_TEST_PARENT"

func TestChildEndsWithParent(t *testing.T) {
	if start, ok := variants[os.Getenv(parentVariable)]; ok {
		child := exec.CommandContext(t.Context(), "sleep", "120")
		child.Stdout = os.Stdout
		child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // out of the signal's reach
		wait, err := start(child)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Println("started")
		t.Fatal(wait())
	}

	for name := range variants {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			parent := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestChildEndsWithParent$")
			parent.Env = append(os.Environ(), parentVariable+"="+name)
			parent.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			out, err := parent.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}

			if err := parent.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = parent.Wait() })
			if line, err := bufio.NewReader(out).ReadString('\n'); line != "started\n" {
				t.Fatalf("the parent printed %q: %v", line, err)
			}

			// Like Ctrl-C, signal the whole process group.
			if err := syscall.Kill(-parent.Process.Pid, syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			// The child holds the pipe open for as long as it runs.
			defer time.AfterFunc(time.Minute, func() { _ = out.Close() }).Stop()
			if _, err := io.ReadAll(out); err != nil {
				t.Error("the child outlived its parent")
			}
		})
	}
}

func TestErrorsAreReturned(t *testing.T) {
	for name, start := range variants {
		if _, err := start(exec.CommandContext(t.Context(), "./missing")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: got %v for a missing program", name, err)
		}
		wait, err := start(exec.CommandContext(t.Context(), "sh", "-c", "exit 7"))
		if err != nil {
			t.Fatal(err)
		}
		if exit, ok := errors.AsType[*exec.ExitError](wait()); !ok || exit.ExitCode() != 7 {
			t.Errorf("%s: got %v, want exit status 7", name, exit)
		}
	}
}

//go:generate cp subprocess.go subprocess_linux.go ../../devstack/subprocess

func TestDevstackCopyIsCurrent(t *testing.T) {
	for _, name := range []string{"subprocess.go", "subprocess_linux.go"} {
		if !bytes.Equal(testutil.ReadFile(t, name), testutil.ReadFile(t, "../../devstack/subprocess/"+name)) {
			t.Errorf("devstack/subprocess/%s differs: run `go generate ./internal/subprocess`", name)
		}
	}
}
