//go:build !linux

package auditing_test

import (
	"testing"

	"signet/testutil/realtest"
)

func smallDisk(t *testing.T, size string) string {
	t.Helper()
	realtest.NeedLinux(t, "a "+size+" tmpfs")
	return ""
}
