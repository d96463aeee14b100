package auditing_test

import (
	"context"
	"os/exec"
	"regexp"
	"testing"

	"signet/testutil/realtest"
)

// mountDenied matches how mount reports EPERM, which has no exit code of its own.
var mountDenied = regexp.MustCompile(`(?i)permission denied|must be superuser|only root`)

// smallDisk mounts a tmpfs of the given size, such as "512k", and returns its directory.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	realtest.NeedLinux(t, "a tmpfs")
	dir := t.TempDir()
	mount := exec.CommandContext(t.Context(), realtest.NeedProgram(t, "mount", "mount"), "-t", "tmpfs", "-o", "size="+size, "tmpfs", dir)
	mount.Env = []string{"LC_ALL=C"}
	if out, err := mount.CombinedOutput(); err != nil {
		realtest.Need(t, !mountDenied.Match(out), "permission to mount a tmpfs")
		t.Fatalf("mounting a %s tmpfs: %v: %s", size, err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.CommandContext(context.Background(), "umount", "--lazy", dir).CombinedOutput(); err != nil {
			t.Errorf("unmounting: %v: %s", err, out)
		}
	})
	return dir
}
