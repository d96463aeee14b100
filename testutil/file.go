package testutil

import (
	"os"
	"path/filepath"
	"testing"
)

// TempFile writes a file in a new temporary directory and returns its path.
func TempFile[T ~string | ~[]byte](tb testing.TB, name string, content T) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), name)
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
