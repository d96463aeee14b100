package servecmd

import (
	"path/filepath"
	"testing"

	"signet/testutil/filetest"
)

// TestCheckWritable checks paths at which `signet serve` could write its records, and some at which
// it could not.
func TestCheckWritable(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	filetest.Write(t, file, "")
	for path, wantError := range map[string]bool{
		"":                                      false, // no file is configured
		file:                                    false,
		filepath.Join(dir, "new"):               false,
		filepath.Join(dir, "new", "dir", "new"): false, // `signet serve` makes the missing directories
		filepath.Join(file, "new"):              true,  // a file is no directory
	} {
		if err := checkWritable(path); (err != nil) != wantError {
			t.Errorf("%q: %v, want an error: %v", path, err, wantError)
		}
	}
}
