package auditing_test

import (
	"context"
	"fmt"
	"os/exec"
	"testing"

	"signet/testutil/realtest"
)

// smallDisk mounts a tmpfs of the given size, such as "512k", and returns its directory.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	realtest.NeedLinux(t, "a tmpfs")
	dir := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "mount", "-t", "tmpfs", "-o", "size="+size, "tmpfs", dir).CombinedOutput()
	realtest.Need(t, err == nil, fmt.Sprintf("permission to mount a tmpfs (%v: %s)", err, out))
	t.Cleanup(func() {
		if out, err := exec.CommandContext(context.Background(), "umount", "--lazy", dir).CombinedOutput(); err != nil {
			t.Errorf("unmounting: %v: %s", err, out)
		}
	})
	return dir
}
