package regularfile_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"signet/internal/regularfile"
	"signet/testutil"
)

func TestRewrite(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	testutil.WriteFile(t, path, "old")
	writeNew := func(out io.Writer) error {
		_, err := out.Write([]byte("new"))
		return err
	}
	errInterrupted := errors.New("interrupted")
	writeHalf := func(out io.Writer) error {
		_, _ = out.Write([]byte("half"))
		return errInterrupted
	}
	if err := regularfile.Rewrite(path, writeHalf); !errors.Is(err, errInterrupted) {
		t.Errorf("got error %v, want %v", err, errInterrupted)
	}
	if got := string(testutil.ReadFile(t, path)); got != "old" {
		t.Errorf("after a failed write: got contents %q, want \"old\"", got)
	}
	if err := regularfile.Rewrite(path, writeNew); err != nil {
		t.Error(err)
	}
	if got := string(testutil.ReadFile(t, path)); got != "new" {
		t.Errorf("got contents %q, want \"new\"", got)
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 1 {
		t.Errorf("got directory entries %v, %v; want only the file", entries, err)
	}

	if err := regularfile.Rewrite(os.DevNull, writeNew); err != nil {
		t.Error(err)
	}
	info, err := os.Stat(os.DevNull)
	if err != nil || info.Mode().IsRegular() {
		t.Errorf("%s was replaced with a regular file: %v, %v", os.DevNull, info, err)
	}
}

func TestFollowLinksInLinkedDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(
		os.MkdirAll("app/releases/42", 0o700),
		os.Symlink("app/releases/42", "current"),
		os.Symlink("../../clients.yaml", "app/releases/42/clients.yaml"),
	)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := regularfile.FollowLinks("current/clients.yaml"), "app/clients.yaml"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestReadOnlyHintMentionsSystemdOnlyUnderSystemd(t *testing.T) {
	for invocationID, want := range map[string]string{
		"":         "mount a writable volume at /srv/signet",
		"4f1c09d2": "ReadWritePaths=/srv/signet",
	} {
		t.Setenv("INVOCATION_ID", invocationID)
		err := regularfile.WithReadOnlyHint("/srv/signet/jwks.json", syscall.EROFS)
		if !errors.Is(err, syscall.EROFS) || !strings.Contains(err.Error(), want) {
			t.Errorf("INVOCATION_ID=%q: got %v, want EROFS and %q", invocationID, err, want)
		}
		if got, want := strings.Contains(err.Error(), "systemd"), invocationID != ""; got != want {
			t.Errorf("INVOCATION_ID=%q: error mentions systemd = %t, want %t", invocationID, got, want)
		}
	}
}
