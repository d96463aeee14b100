package keyscmd

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// The manual's job uploads the directory if the command prints anything.
func TestPublishPrintsOnlyAfterWriting(t *testing.T) {
	t.Parallel()
	es, rs := clitest.NewJWKs(t)
	p := newPublishFixture(t, es)
	p.publish(t, clitest.ExitOK, nil)
	p.set.Keys = []jose.JSONWebKey{rs}
	// A directory cannot be replaced by a file, even by root.
	if err := os.Remove(p.path("jwks-all.json")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(p.path("jwks-all.json"), 0o700); err != nil {
		t.Fatal(err)
	}

	stdout := p.publish(t, clitest.ExitFailed, nil, "jwks-all.json")

	expect.Equal(t, "stdout", stdout, "")
}

// TestMirrorJob runs the job in docs/integrate/verifying.md after a revocation. The job's directory
// still has the revoked key.
func TestMirrorJob(t *testing.T) {
	t.Parallel()
	revoked, successor := clitest.NewJWKs(t)
	for name, test := range map[string]struct {
		status, allStatus int    // of jwks.json and jwks-all.json
		oldComplete       string // replaces jwks-all.json in the job's directory
		uploads           bool
	}{
		"export succeeds":           {http.StatusOK, http.StatusNotFound, "", true},
		"export fails":              {http.StatusServiceUnavailable, http.StatusNotFound, "", false},
		"export writes, then fails": {http.StatusOK, http.StatusBadGateway, `{"keys":[{"kty":"AKP"}]}`, true},
	} {
		// Many CI systems run a job with the second shell's options.
		for _, shell := range [][]string{{"sh", "-c"}, {"bash", "-eo", "pipefail", "-c"}} {
			t.Run(name+" in "+shell[0], func(t *testing.T) {
				t.Parallel()
				_, err := exec.LookPath(shell[0])
				realtest.Need(t, err == nil, shell[0])
				dir := t.TempDir()
				old := newPublishFixture(t, revoked)
				old.out = filepath.Join(dir, "public")
				old.publish(t, clitest.ExitOK, nil)
				if test.oldComplete != "" {
					testutil.WriteFile(t, old.path("jwks-all.json"), test.oldComplete)
				}
				replica := &publishFixture{status: test.status, allStatus: test.allStatus}
				replica.start(t, successor)

				out, err := runMirrorJob(t, shell, dir, replica.url+"/eu")

				expect.Equal(t, "the job succeeds", err == nil, test.uploads)
				expect.Equal(t, "the job uploads the successor", strings.Contains(out, `"kid":"rs"`), test.uploads)
				expect.Equal(t, "the job uploads the revoked key", strings.Contains(out, `"kid":"es"`), false)
			})
		}
	}
}

// runMirrorJob runs the manual's job in dir. Its upload prints both JWKS files instead.
func runMirrorJob(t *testing.T, shell []string, dir, from string) (string, error) {
	t.Helper()
	const programs = `signet() { "$PROGRAM" "$@"; }` + "\n" + `aws() { cat "$3"/eu/.well-known/jwks*; }` + "\n"
	job := doctest.Read(t, "docs/integrate/verifying.md").BlockWith(t, "keys publish", "https://signet.internal", from)
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), shell[0], slices.Concat(shell[1:], []string{programs + job})...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), clitest.AsMain+"=1", "PROGRAM="+program)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	return string(out), err
}
