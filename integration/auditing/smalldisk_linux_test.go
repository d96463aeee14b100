package auditing_test

import (
	"errors"
	"syscall"
	"testing"

	"signet/integration/harness"
)

// smallDisk mounts a tmpfs of the given size, such as "512k", and returns its directory.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		harness.Need(t, !errors.Is(err, syscall.EPERM), "permission to mount a tmpfs")
		t.Fatalf("mounting a %s tmpfs: %v", size, err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmounting: %v", err)
		}
	})
	return dir
}
