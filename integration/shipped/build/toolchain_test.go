package build_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/realtest"
)

// TestToolchainsAgree checks that the other modules and the Dockerfile select the main
// module's version of Go, so that what is tested is built like what is shipped.
func TestToolchainsAgree(t *testing.T) {
	t.Parallel()
	// A toolchain directive overrides the go directive, which precedes it.
	directive := regexp.MustCompile(`(?m)^(?:go |toolchain go|ARG GO_VERSION=)(\S+)$`)
	version := func(name string) string {
		matches := directive.FindAllSubmatch(testutil.ReadFile(t, "../../../"+name), -1)
		if len(matches) == 0 {
			t.Fatalf("%s selects no version of Go", name)
		}
		return string(matches[len(matches)-1][1])
	}
	want := version("go.mod")
	for _, name := range []string{"Dockerfile", "deploy/kubernetes/go.mod", "devstack/go.mod", "integration/interop/go.mod"} {
		if got := version(name); got != want {
			t.Errorf("%s selects Go %s, want %s", name, got, want)
		}
	}
}

// fakeGo compiles nothing. Like Go, it obeys a GOTOOLCHAIN that names a version, and the binary
// that it builds holds the version that ran. It cannot run go1.27.7 without a download.
const fakeGo = `
case $GOTOOLCHAIN in go1*) running=$GOTOOLCHAIN ;; *) running=$INSTALLED ;; esac
case "$*" in
"env GOTOOLCHAIN") echo "$GOTOOLCHAIN" ;;
"env GOVERSION") [ "$running $GOPROXY" != "go1.27.7 off" ] && echo "$running" ;;
build*) printf %s "$running" >bin/signet ;;
esac
`

// TestMakeKeepsPatchedGo checks that `make build` does not replace a Go that may have security
// fixes with the older toolchain in go.mod.
func TestMakeKeepsPatchedGo(t *testing.T) {
	t.Parallel()
	realtest.NoCache(t)
	const pin = "go1.27.3"
	program := testutil.TempFile(t, "go", fakeGo)

	for _, c := range []struct {
		name, installed string
		setting         string // the user's GOTOOLCHAIN
		variable        string // an argument of make
		want, message   string
	}{
		{name: "newer patch", installed: "go1.27.5", want: "go1.27.5", message: "TOOLCHAIN=" + pin},
		{name: "two-digit patch", installed: "go1.27.10", want: "go1.27.10", message: "your go1.27.10"},
		{name: "experiment", installed: "go1.27.5-X:nodwarf5", want: "go1.27.5-X:nodwarf5", message: "your go1.27.5"},
		{name: "vendor's build", installed: "go1.27.5 (Red Hat 1.27.5-1)", want: "go1.27.5 (Red Hat 1.27.5-1)", message: "your go1.27.5"},
		{name: "patch selected by GOTOOLCHAIN", installed: "go1.26.8", setting: "go1.27.5", want: "go1.27.5", message: "your go1.27.5"},
		{name: "patch that is not downloaded yet", installed: "go1.27.5", setting: "go1.27.7", want: "go1.27.7", message: "your go1.27.7"},
		{name: "pin selected by GOTOOLCHAIN, as in CI", installed: "go1.27.5", setting: pin, want: pin},
		{name: "pin selected by TOOLCHAIN", installed: "go1.27.5", variable: "TOOLCHAIN=" + pin, want: pin},
		{name: "same version", installed: pin, want: pin},
		{name: "older patch", installed: "go1.27.2", want: pin},
		{name: "older minor with a higher patch", installed: "go1.26.12", want: pin},
		{name: "prerelease", installed: "go1.27rc4", want: pin},
		{name: "development build", installed: "devel go1.28-0123abc", want: pin},
		{name: "newer minor", installed: "go1.28.4", want: pin, message: "TOOLCHAIN=local"},
		{name: "newer minor selected by TOOLCHAIN", installed: "go1.28.4", variable: "TOOLCHAIN=local", want: "go1.28.4"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			for _, name := range []string{"deploy", "integration"} {
				if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			for _, name := range []string{"Makefile", "integration/tests.mk", "VERSION"} {
				testutil.WriteIn(t, dir, name, testutil.ReadFile(t, "../../../"+name))
			}
			if err := os.Symlink(filepath.Join(testutil.Root(), "deploy/toolchain.sh"), filepath.Join(dir, "deploy/toolchain.sh")); err != nil {
				t.Fatal(err)
			}
			testutil.WriteIn(t, dir, "go.mod", "toolchain "+pin+"\n")
			cmd := exec.CommandContext(t.Context(), "make", strings.Fields("-s build "+c.variable)...)
			cmd.Dir = dir
			cmd.Env = []string{
				"PATH=" + os.Getenv("PATH"), "GO=sh " + program, "INSTALLED=" + c.installed, "GOTOOLCHAIN=" + c.setting,
			}

			output, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, output)
			}

			if got := string(testutil.ReadFile(t, filepath.Join(dir, "bin/signet"))); got != c.want {
				t.Errorf("built with %s, want %s", got, c.want)
			}
			if !strings.Contains(string(output), c.message) || c.message == "" && len(output) > 0 {
				t.Errorf("make printed %q, want %q", output, c.message)
			}
		})
	}
}
