package stack

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// lockDir creates dir and locks it until unlock is called or the process exits. The caller
// must retain unlock, because it holds the only reference to the lock file, which the
// garbage collector would otherwise close. If another stack holds the lock, the error
// includes hint.
func lockDir(dir, hint string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("creating %s: %w", dir, err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600) //nolint:gosec // the user's own directory
	if err != nil {
		return nil, fmt.Errorf("locking %s: %w", dir, err)
	}
	// Closing the file releases the lock. Children don't inherit it, since Go sets close-on-exec.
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
