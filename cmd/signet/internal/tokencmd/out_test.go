package tokencmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/internal/gitignore"
	"signet/testutil"
)

// stopOnWrite cancels a command when it prints its first message.
type stopOnWrite context.CancelFunc

func (stop stopOnWrite) Write(p []byte) (int, error) {
	stop()
	return len(p), nil
}

// writeOneToken runs `signet token --out` until it has written the token "fresh".
func writeOneToken(t *testing.T, out string) {
	t.Helper()
	issuer := newTokenEndpoint(t, clitest.Respond(200, `{"access_token":"fresh","expires_in":3600}`))
	args := []string{"token", "--issuer", issuer, "--assertion-file", testutil.TempFile(t, "jwt", podToken), "--out", out}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	var stderr strings.Builder
	signet.Exec(ctx, args, io.Discard, io.MultiWriter(&stderr, stopOnWrite(cancel)))
	if !strings.Contains(stderr.String(), "wrote a fresh token") {
		t.Fatalf("got %q, want a fresh token", &stderr)
	}
}

func TestTokenOutFollowsLink(t *testing.T) {
	t.Parallel()
	dir := clitest.NewDir(t, map[string]string{"existing": "old"})
	for _, target := range []string{"existing", "missing"} {
		link := filepath.Join(dir, target+"-link")
		if err := os.Symlink(target, link); err != nil {
			t.Fatal(err)
		}

		writeOneToken(t, link)

		if got, err := os.ReadFile(filepath.Join(dir, target)); string(got) != "fresh" {
			t.Errorf("%s: got %q, %v; want the fresh token", target, got, err)
		}
		if _, err := os.Readlink(link); err != nil {
			t.Errorf("%s: the link was replaced: %v", target, err)
		}
	}
}

// On Linux, the link for a pipe has a target such as "pipe:[7]", which is not a path.
func TestTokenOutWritesToPipe(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close() //nolint:errcheck // read-only

	writeOneToken(t, fmt.Sprint("/dev/fd/", w.Fd()))
	_ = w.Close()

	if got, err := io.ReadAll(r); string(got) != "fresh" {
		t.Errorf("got %q, %v; want the fresh token", got, err)
	}
}

func TestTokenOutStaysOutOfGit(t *testing.T) {
	t.Parallel()
	for marker, want := range map[string]string{".git": "/token\n", "other": ""} {
		dir := filepath.Join(clitest.NewDir(t, map[string]string{marker: ""}), "run")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if marker != ".git" && gitignore.InWorkTree(dir) {
			continue // TMPDIR is in a repository
		}

		writeOneToken(t, filepath.Join(dir, "token"))

		if got, _ := os.ReadFile(filepath.Join(dir, ".gitignore")); string(got) != want {
			t.Errorf("below %s: got the .gitignore %q, want %q", marker, got, want)
		}
	}
}
