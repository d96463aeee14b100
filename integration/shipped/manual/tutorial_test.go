package manual

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// TestTutorialOutput checks that the commands in docs/tutorial.md print the sample output shown
// on that page.
func TestTutorialOutput(t *testing.T) {
	t.Parallel()
	page := readTutorial(t)
	dir := checkoutWith(t, harness.StartDevstack(t))

	out := RunShell(t, dir, page.Commands(t))

	wantTutorialOutput(t, page, out)
}

// The samples must also match a terminal, which gets another layout than a pipe. So must those of
// the README's quick start.
func TestTutorialOnTerminal(t *testing.T) {
	t.Parallel()
	realtest.NeedLinux(t, "Python's pty.spawn")
	page := readTutorial(t)
	dir := checkoutWith(t, harness.StartDevstack(t))
	const onTerminal = ` -c 'import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) != 0)' sh -ec "$COMMANDS"`
	const setWidth = "stty cols 80\n" // a terminal of unknown width counts as a pipe
	quickStart := doctest.Read(t, "README.md").Section(t, "Get a token")
	quickStart.Text = doctest.Replace(t, quickStart.Name, quickStart.Text, ":8080", ":...")

	out := RunShell(t, dir, NeedPyJWT(t)+onTerminal, "COMMANDS="+setWidth+quickStart.Commands(t)+page.Commands(t), "NO_COLOR=1")

	out = strings.ReplaceAll(out, "\r", "")
	quickStart.WantSamples(t, out)
	wantTutorialOutput(t, page, out)
}

func TestTutorialOnCompose(t *testing.T) {
	t.Parallel()
	NeedImage(t, signetImage())
	page := readTutorial(t)
	firstLine := regexp.MustCompile("replace the first line with `(.*?)`").FindStringSubmatch(page.Text)
	if firstLine == nil {
		t.Fatal("the tutorial has no first line for Compose")
	}
	_, otherLines, _ := strings.Cut(page.Commands(t), "\n")

	ctx, cancel := context.WithTimeout(t.Context(), ComposeTimeout)
	defer cancel()
	compose := newComposeStack(ctx, t)
	compose.removeAtCleanup(ctx, t)
	compose.shell(t, "deploy/up.sh")

	// As when they are pasted, the commands arrive on stdin, where Compose could consume them.
	out := compose.shell(t, "sh -eu <<'END'\n"+firstLine[1]+"\n"+otherLines+"END\n")

	wantTutorialOutput(t, page, out)
}

// readTutorial returns docs/tutorial.md, with a Python that has PyJWT.
func readTutorial(t *testing.T) doctest.Page {
	t.Helper()
	harness.NeedProgram(t, "curl", "curl")
	page := doctest.Read(t, "docs/tutorial.md")
	page.Text = doctest.Replace(t, page.Name, page.Text, "python3 ", NeedPyJWT(t)+" ")
	return page
}

// checkoutWith returns a directory that has bin/signet and .devstack, as a checkout does during
// `make run`.
func checkoutWith(t *testing.T, devstack *harness.Devstack) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "bin"), 0o700); err != nil {
		t.Fatal(err)
	}

	for name, target := range map[string]string{"bin/signet": harness.SignetBinary(t), ".devstack": devstack.Dir} {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// wantTutorialOutput checks the samples, and that the retired version has left the JWKS, which a
// sample cannot express.
func wantTutorialOutput(t *testing.T, page doctest.Page, output string) {
	t.Helper()
	page.WantSamples(t, output)

	_, afterRetirement, _ := strings.Cut(output, `"min_decryption_version":2`)
	expect.Equal(t, "ES256 keys in the JWKS", strings.Count(afterRetirement, `"alg":"ES256"`), 1)
}
