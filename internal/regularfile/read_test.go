package regularfile_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"signet/internal/regularfile"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// Read returns at most limit+1 bytes and follows symlinks.
func TestRead(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	testutil.WriteFile(t, path, "12345")
	link := filepath.Join(dir, "link")
	if err := os.Symlink(path, link); err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[int64]string{9: "12345", 5: "12345", 4: "12345", 3: "1234"} {
		for _, name := range []string{path, link} {
			if got, err := regularfile.Read(name, limit); err != nil || string(got) != want {
				t.Errorf("limit %d: got %q, %v, want %q", limit, got, err, want)
			}
		}
	}
}

// Read must return an error, rather than block, when given a directory, a pipe with no
// writer, or an endless device.
func TestReadRejectsSpecialFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	pipe := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		dir: "is a directory", pipe: "is a named pipe", "/dev/zero": "is a device",
	} {
		got, err := regularfile.Read(path, 10)
		expect.Equal(t, "content of "+path, got, nil)
		if err == nil || !strings.Contains(err.Error(), path+" "+want) {
			t.Errorf("got error %v, want one containing %q", err, path+" "+want)
		}
	}
	if _, err := regularfile.Read(filepath.Join(dir, "none"), 10); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing file: got %v, want %v", err, fs.ErrNotExist)
	}
}

// Replacing a mount point must fail with an error that suggests a fix, and must not leave a
// temporary file behind. The test re-executes itself in a mount namespace, passing the
// mounted file's path in the environment.
func TestReplaceMounted(t *testing.T) {
	t.Parallel()
	const pathEnvVar = "SIGNET_TEST_MOUNTED"
	if path := os.Getenv(pathEnvVar); path != "" {
		testReplaceMounted(t, path)
		return
	}
	realtest.Need(t, os.Geteuid() == 0, "root, to mount a file")
	path := testutil.TempFile(t, "token", "old")
	const mountAndTest = `mount --bind "$1" "$1" && exec "$2" -test.run='^TestReplaceMounted$'`
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", mountAndTest, "sh", path, os.Args[0])
	cmd.Env = append(os.Environ(), pathEnvVar+"="+path)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func testReplaceMounted(t *testing.T, path string) {
	t.Helper()
	err := regularfile.Replace(path, func(*os.File) error { return nil })
	if want := path + " is a mount point and cannot be replaced: mount its directory"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
	if leftovers, err := filepath.Glob(filepath.Join(filepath.Dir(path), ".*")); err != nil || len(leftovers) > 0 {
		t.Errorf("files left behind: %v, %v", leftovers, err)
	}
}
