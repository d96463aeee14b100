package setup_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/admin/setup"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// The directories are those of systemd.exec(5).
func TestHiddenDirsMatchTheUnit(t *testing.T) {
	t.Parallel()
	hiddenBy := map[string][]string{
		"DevicePolicy=closed": {"/dev"},
		"PrivateTmp=yes":      {"/tmp", "/var/tmp"},
		"ProtectHome=yes":     {"/home", "/root", "/run/user"},
	}

	var want []string
	for line := range strings.SplitSeq(doctest.Read(t, "deploy/package/signet.service").Text, "\n") {
		want = append(want, hiddenBy[line]...)
		if paths, ok := strings.CutPrefix(line, "InaccessiblePaths="); ok {
			want = append(want, strings.Fields(paths)...)
		}
	}

	slices.Sort(want)
	expect.Equal(t, "hidden directories", setup.HiddenDirs, want)
}

// Every user can search /dev, /tmp and usually /home, so their permissions do not reveal the problem.
func TestServiceCannotAccessHiddenDirs(t *testing.T) {
	t.Parallel()
	for dir, want := range map[string]bool{
		"/signet":            true,
		"/usr/signet":        true,
		"/usr/bin/signet":    true,
		"/usr/tmp":           true,
		"/no-such-dir/a":     false,
		"/dev/signet":        false,
		"/dev/fd/signet":     false,
		"/home/signet":       false,
		"/root/signet":       false,
		"/run/user/signet":   false,
		"/tmp/signet":        false,
		"/var/tmp/signet":    false,
		"/usr/../tmp/signet": false,
	} {
		t.Run(dir, func(t *testing.T) {
			expect.Equal(t, "ServiceCanAccess", setup.ServiceCanAccess(dir), want)
		})
	}
}

func TestWorldAccessibleChecksEachAncestorBelowBase(t *testing.T) {
	t.Parallel()
	const read = 0o004
	for name, c := range map[string]struct {
		outer, inner, file fs.FileMode
		want               bool
	}{
		"public":                      {outer: 0o755, inner: 0o755, file: 0o644, want: true},
		"directories only searchable": {outer: 0o711, inner: 0o711, file: 0o644, want: true},
		"file only for its group":     {outer: 0o755, inner: 0o755, file: 0o640},
		"parent not searchable":       {outer: 0o755, inner: 0o754, file: 0o644},
		"private ancestor":            {outer: 0o750, inner: 0o755, file: 0o644},
	} {
		t.Run(name, func(t *testing.T) {
			base := t.TempDir() // private, and usually in /tmp
			inner := filepath.Join(base, "outer", "inner")
			if err := os.MkdirAll(inner, 0o700); err != nil {
				t.Fatal(err)
			}
			file := testutil.WriteIn(t, inner, "ca.pem", "")
			for path, mode := range map[string]fs.FileMode{filepath.Dir(inner): c.outer, inner: c.inner, file: c.file} {
				if err := os.Chmod(path, mode); err != nil {
					t.Fatal(err)
				}
			}

			expect.Equal(t, "accessible", setup.WorldAccessible(read, file, base), c.want)
		})
	}
}
