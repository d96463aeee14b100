package journal

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"
)

// An operator who is told that another process holds the lock will look for that process,
// so other failures must not be reported as errLocked.
func TestLockErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "records.jsonl")
	f, err := openLocked(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := openLocked(path); !errors.Is(err, errLocked) {
		t.Errorf("opening a locked file: got %v, want %v", err, errLocked)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if err := lock(f); errors.Is(err, errLocked) || !errors.Is(err, syscall.EBADF) {
		t.Errorf("locking a closed file: got %v, want %v", err, syscall.EBADF)
	}
}
