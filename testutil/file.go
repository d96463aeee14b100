package testutil

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// packageDir is the directory of the package under test. It is read at startup, because a
// test may change the working directory.
var packageDir, _ = os.Getwd()

// Root returns the root directory of the repository. It searches upward from the package's
// directory, because -trimpath removes source paths from the binary.
func Root() string {
	for dir := packageDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "devstack", "go.mod")); err == nil {
			return dir
		}
	}
	return packageDir
}

// IsGeneratedOrHidden reports whether a directory of the repository holds build output or is hidden.
func IsGeneratedOrHidden(dir string) bool {
	name := filepath.Base(dir)
	hidden := strings.HasPrefix(name, ".") && name != "."
	return hidden || name == "bin" || name == "dist"
}

// TempFile writes a file in a new temporary directory and returns its path.
func TempFile[T ~string | ~[]byte](tb testing.TB, name string, content T) string {
	tb.Helper()
	return WriteIn(tb, tb.TempDir(), name, content)
}

// WriteIn writes a file in dir and returns its path.
func WriteIn[T ~string | ~[]byte](tb testing.TB, dir, name string, content T) string {
	tb.Helper()
	path := filepath.Join(dir, name)
	WriteFile(tb, path, content)
	return path
}

// WriteFile writes a file with mode 0600.
func WriteFile[T ~string | ~[]byte](tb testing.TB, path string, content T) {
	tb.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		tb.Fatal(err)
	}
}

// ReadFile returns the contents of a file.
func ReadFile(tb testing.TB, path string) []byte {
	tb.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		tb.Fatal(err)
	}
	return content
}

// Version returns the version of Signet that the repository builds.
func Version(tb testing.TB) string {
	tb.Helper()
	return strings.TrimSpace(string(ReadFile(tb, filepath.Join(Root(), "VERSION"))))
}
