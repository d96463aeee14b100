package stack

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// lockDir creates dir and locks it until unlock is called or the process exits. If another
// stack holds the lock, the returned error includes hint.
//
// The caller must keep a reference to unlock. Otherwise the lock file becomes unreachable,
// and the garbage collector closes it, which releases the lock.
func lockDir(dir, hint string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("creating %s: %w", dir, err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600) //nolint:gosec // the user's own directory
	if err != nil {
		return nil, fmt.Errorf("locking %s: %w", dir, err)
	}
	// Closing the file releases the lock. Child processes do not inherit the file, because
	// Go sets close-on-exec.
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		return func() { _ = f.Close() }, nil
	}
	_ = f.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("another stack is running in %s; stop it or %s", dir, hint)
	}
	return nil, fmt.Errorf("locking %s: %w", dir, err)
}
