// Package realtest is for tests that need a real server, a browser or another program. It skips such a
// test if the run has -short, or if this machine lacks the program. With SIGNET_TEST_STRICT set, the test
// fails instead.
//
// The package is for tests only, and starts nothing itself.
package realtest

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// Strict reports whether a test that cannot run must fail. Otherwise it is skipped.
func Strict() bool { return os.Getenv("SIGNET_TEST_STRICT") != "" }

// Soak reports whether the long tests are to run at full length, as in `make soak`.
func Soak() bool { return os.Getenv("SIGNET_SOAK") != "" }

// Use skips the test if the run has -short, or fails it in a strict run. A test calls Use before it
// starts a real server or program, or connects to one. what is the name of the server or program, for the
// message.
func Use(t testing.TB, what string) {
	t.Helper()
	switch {
	case !testing.Short():
	case Strict():
		t.Fatalf("SIGNET_TEST_STRICT=1 leaves nothing out, and -short leaves out %s: drop one of the two", what)
	default:
		t.Skipf("needs %s: run it without -short", what)
	}
}

// Need is like Use, for a program that this machine may lack, such as openssl. found says whether the
// machine has the program. If it has not, Need skips the test, or fails it in a strict run.
func Need(t testing.TB, found bool, what string) {
	t.Helper()
	Use(t, what)
	switch {
	case found:
	case Strict():
		t.Fatalf("SIGNET_TEST_STRICT=1 demands %s", what)
	default:
		t.Skipf("needs %s", what)
	}
}

// NeedProgram is like Need, for a program of Debian. packages are the packages to install. It returns the
// path of the program.
//
// With args it also runs the program, which must succeed. So a test can ask for a library:
//
//	python := realtest.NeedProgram(t, "python3-jwt", "/usr/bin/python3", "-c", "import jwt")
func NeedProgram(t testing.TB, packages, name string, args ...string) (path string) {
	t.Helper()
	Use(t, name) // before the program is run
	path, err := exec.LookPath(name)
	if err == nil && len(args) > 0 {
		err = exec.CommandContext(t.Context(), path, args...).Run()
	}
	Need(t, err == nil, fmt.Sprintf("%s (apt-get install %s)", name, packages))
	return path
}
