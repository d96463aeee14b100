package interop

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/internal/subprocess"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/testenv"
)

// billingAudience is the API audience used in the manual's examples.
const billingAudience = "https://billing.example.com"

// An example is a running program or gateway built from code in the manual. The examples
// from integrate/verifying.md verify tokens. The examples from integrate/getting-tokens.md obtain a token and
// call an API with it.
type example struct {
	name string
	// try passes one input to the example: either a token to verify or an API path to call.
	// It returns nil on success, errRejected on rejection, and any other error if the
	// example malfunctioned.
	try func(input string) error
	// tryTwoTokens is like try but sends two Authorization headers. It is set only for
	// gateways.
	tryTwoTokens func(first, second string) error
	// address is the host and port of a gateway.
	address string
	// ignoresType is set if the example accepts typ JWT as well as at+jwt.
	ignoresType bool
}

var (
	errRejected = errors.New("rejected")
	// errUnavailable is for the errors that docs/integrate/verifying.md answers with a 503.
	errUnavailable = errors.New("unavailable")
)

func runInParallel(examples []example, call func(example)) {
	var wg sync.WaitGroup
	for _, e := range examples {
		wg.Go(func() { call(e) })
	}
	wg.Wait()
}

// startExample starts a program that responds to each line of input with "yes", with
// "unavailable" and an error, or with the reason for a rejection. The program must exit cleanly
// when its stdin is closed at the end of the test.
func startExample(t *testing.T, name string, argv ...string) example {
	t.Helper()
	// Ignore cancellation. t.Context is canceled before the cleanup functions run, and that
	// would kill the program.
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	wait, err := subprocess.Start(cmd)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	t.Cleanup(func() {
		_ = in.Close()
		timeout := time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() })
		defer timeout.Stop()
		if err := wait(); err != nil {
			t.Errorf("%s, after closing stdin: %v", name, err)
		}
	})
	output := bufio.NewReader(out)

	return example{name: name, try: func(input string) error {
		if _, err := fmt.Fprintln(in, input); err != nil {
			return err
		}
		stuck := time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() })
		defer stuck.Stop()

		line, err := output.ReadString('\n')
		if err != nil {
			return err
		}
		switch result := strings.TrimSpace(line); {
		case result == "yes":
			return nil
		case strings.HasPrefix(result, "unavailable"):
			return fmt.Errorf("%w: %s", errUnavailable, result)
		case result == "":
			return errors.New("got an empty line, want a result")
		default:
			return fmt.Errorf("%w: %s", errRejected, result)
		}
	}}
}

// A page is a page of the manual whose examples refer to a test's issuer.
type page struct {
	doctest.Page

	issuer        string
	verifierEdits []string // pairs of old and new text, which a file need not have
}

// readPage reads a page in docs/. An empty issuer leaves the examples unchanged.
func readPage(t *testing.T, name, issuer string) page {
	t.Helper()
	issuer = cmp.Or(issuer, doctest.ExampleIssuer)
	return page{Page: doctest.Read(t, "docs/"+name).WithIssuer(issuer), issuer: issuer}
}

// exampleFile returns the contents of a file in docs/examples, after applying
// [doctest.Replace].
func (p page) exampleFile(t *testing.T, name string, replace ...string) string {
	t.Helper()
	file := readPage(t, "examples/"+name, p.issuer)
	return doctest.Replace(t, file.Name, file.Text, replace...)
}

// gatewayFile is like exampleFile, for a file in docs/examples/gateways.
func (p page) gatewayFile(t *testing.T, name string, replace ...string) string {
	t.Helper()
	return p.exampleFile(t, "gateways/"+name, replace...)
}

// verifierFile is like exampleFile, for a file in docs/examples/verify. It also applies
// p.verifierEdits.
func (p page) verifierFile(t *testing.T, name string, replace ...string) string {
	t.Helper()
	return strings.NewReplacer(p.verifierEdits...).Replace(p.exampleFile(t, "verify/"+name, replace...))
}

// buildProgram compiles the given source files and returns the binary's path. The files
// need this module's dependencies, so a build overlay (see "go help build") places them in
// the virtual directory page.
func buildProgram(t *testing.T, files ...string) (binary string) {
	t.Helper()
	dir := t.TempDir()
	paths := map[string]string{}
	for i, source := range files {
		name := fmt.Sprintf("file%d.go", i)
		paths[filepath.Join("page", name)] = testutil.WriteIn(t, dir, name, strings.TrimPrefix(source, "//go:build ignore\n"))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": paths})
	if err != nil {
		t.Fatal(err)
	}
	binary = filepath.Join(dir, "program")
	runGo(t, "build", "-ldflags=-s -w", "-overlay", testutil.WriteIn(t, dir, "overlay.json", overlay), "-o", binary, "./page")
	return binary
}

// runGo runs the go command in this module and returns its stdout. It disables cgo, so that
// programs share the build cache with signet and also run in an empty container.
func runGo(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Env = testenv.ForBuild("CGO_ENABLED=0")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", args[0], err, &stderr)
	}
	return string(out)
}
