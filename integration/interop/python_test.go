package interop

import (
	"errors"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

const pythonExample = "docs/examples/python"

func needFlask(t *testing.T) (python string) {
	t.Helper()
	return harness.NeedProgram(t, "python3-flask python3-pytest python3-jwt python3-cryptography",
		"python3", "-c", "import flask, pytest, jwt, cryptography")
}

// TestPythonAPIPassesItsTests runs pytest in a copy of the example, with signet-dev on PATH.
func TestPythonAPIPassesItsTests(t *testing.T) {
	t.Parallel()
	python := needFlask(t)
	programs, dir := t.TempDir(), t.TempDir()
	// signet-dev looks for signet next to its own file, so it cannot be a link.
	signetDev := testutil.ReadFile(t, harness.Build(t, "signet-dev", "./cmd/signet-dev"))
	if err := errors.Join(
		os.Chmod(testutil.WriteIn(t, programs, "signet-dev", signetDev), 0o700),
		os.Symlink(harness.SignetBinary(t), filepath.Join(programs, "signet")),
		os.CopyFS(dir, os.DirFS(filepath.Join(testutil.Root(), pythonExample))),
	); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), python, "-m", "pytest")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"))

	out, err := cmd.CombinedOutput()
	if err != nil { // pytest also fails if it finds no tests
		t.Fatalf("pytest: %v\n%s", err, out)
	}
}

// startFlask starts the example API, and sends it each token. A token is considered accepted
// if the API goes on to check its scope.
func (p page) startFlask(t *testing.T) example {
	t.Helper()
	source := strings.NewReplacer(p.verifierEdits...).Replace(p.exampleFile(t, "python/app.py"))
	return startExample(t, "flask", needFlask(t), "-u", "-c", source+`
import sys
app = create_app(sys.argv[1], sys.argv[2])
app.logger.setLevel(logging.ERROR)
def check(token):
    status = app.test_client().get("/orders", headers={"Authorization": "Bearer " + token}).status_code
    return {200: "yes", 403: "yes", 401: "status 401", 503: "unavailable"}.get(status, "")
`+pythonLoop, p.issuer, billingAudience)
}

// TestPythonAPIRecoversFromOutage fails the JWKS in each way while the API has no keys.
func TestPythonAPIRecoversFromOutage(t *testing.T) {
	t.Parallel()
	issuer := newFakeIssuer(t)
	api := readPage(t, "integrate/verifying.md", issuer.URL).startFlask(t)

	for _, fault := range jwksFaults {
		if err := api.try(issuer.replaceKey(t, fault, math.MaxInt)); !errors.Is(err, errUnavailable) {
			t.Errorf("after %s: got %v, want %v", fault, err, errUnavailable)
		}
		advanceClock(t, api, 15*time.Second)
	}

	token := issuer.replaceKey(t, "", 0)
	harness.Eventually(t, time.Minute, "the API accepts a token", func() bool {
		advanceClock(t, api, 15*time.Second)
		return api.try(token) == nil
	})
}
