// Package filetest reads and writes files in tests, failing the test on any error.
package filetest

import (
	"os"
	"path/filepath"
	"testing"
)

// New writes a file in a new temporary directory and returns its path.
func New[T ~string | ~[]byte](tb testing.TB, name string, content T) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), name)
	Write(tb, path, content)
	return path
}

// Write writes a file with mode 0600.
func Write[T ~string | ~[]byte](tb testing.TB, path string, content T) {
	tb.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		tb.Fatal(err)
	}
}

// Read returns the contents of a file.
func Read(tb testing.TB, path string) []byte {
	tb.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		tb.Fatal(err)
	}
	return content
}
