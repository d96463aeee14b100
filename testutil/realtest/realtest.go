// Package realtest gates tests that need a real server, browser or other program. Such
// tests are skipped under -short or if the program is missing. If SIGNET_TEST_STRICT is
// set, they fail instead of being skipped. Their results are never cached.
package realtest

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
)

// Strict reports whether a test that cannot run must fail rather than be skipped.
func Strict() bool { return os.Getenv("SIGNET_TEST_STRICT") != "" }

// Soak reports whether tests should run at full length, as in `make soak`.
func Soak() bool { return os.Getenv("SIGNET_SOAK") != "" }

// Race reports whether the program was built with the race detector.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Cases returns how many random cases an expensive property test should try. The result is
// full in soak runs, and a tenth of that otherwise.
func Cases(full int) int {
	if Soak() {
		return full
	}
	return max(1, full/10)
}

// Long skips the test unless -run selects it, as `make test-long` and editors do, so that a plain
// `go test` stays fast. Every test whose name starts with TestLong calls it first.
func Long(t testing.TB) {
	t.Helper()
	if flag.Lookup("test.run").Value.String() == "" {
		t.Skipf("takes long; select it with -run %s, or run `make test-long`", t.Name())
	}
}

// Use skips the test under -short, or fails it if SIGNET_TEST_STRICT is also set. Call it
// before starting or connecting to a real server or program. The dependency argument names
// that server or program in messages.
func Use(t testing.TB, dependency string) {
	t.Helper()
	switch {
	case !testing.Short():
		NoCache(t)
	case Strict():
		t.Fatalf("SIGNET_TEST_STRICT=1 forbids skipping, but -short skips tests that need %s; unset the variable or run without -short", dependency)
	default:
		t.Skipf("needs %s; run without -short", dependency)
	}
}

// Need is like Use, but also skips or fails the test if the dependency was not found.
func Need(t testing.TB, found bool, dependency string) {
	t.Helper()
	Use(t, dependency)
	switch {
	case found:
	case Strict():
		t.Fatalf("SIGNET_TEST_STRICT=1 requires %s", dependency)
	default:
		t.Skipf("needs %s", dependency)
	}
}

// NeedLinux skips the test on other systems, even in strict runs. The feature argument names
// what those systems lack.
func NeedLinux(t testing.TB, feature string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skipf("needs Linux for %s", feature)
	}
}

// NeedProgram is like Need, but looks up the named program and returns its path. The
// packages argument lists the Debian packages that provide the program.
//
// If args are given, the result is the first such program in PATH that runs successfully
// with those arguments. This can be used to check that a library is installed:
//
//	python := realtest.NeedProgram(t, "python3-jwt", "python3", "-c", "import jwt")
func NeedProgram(t testing.TB, packages, name string, args ...string) (path string) {
	t.Helper()
	Use(t, name) // under -short, stop before running the program
	for _, candidate := range candidates(name) {
		if _, err := exec.LookPath(candidate); err != nil {
			continue
		}
		if len(args) == 0 || exec.CommandContext(t.Context(), candidate, args...).Run() == nil {
			return candidate
		}
	}
	Need(t, false, fmt.Sprintf("%s (apt-get install %s)", name, packages))
	return ""
}

// candidates returns the paths at which the named program may be installed.
func candidates(name string) (paths []string) {
	if filepath.IsAbs(name) {
		return []string{name}
	}
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		paths = append(paths, filepath.Join(dir, name))
	}
	return paths
}
