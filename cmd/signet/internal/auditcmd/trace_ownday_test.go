package auditcmd

import (
	"errors"
	"os"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// A shipper that dates lines by their arrival puts late lines in the next day's file.
func TestTraceFindsLinesThatArrivedLate(t *testing.T) {
	for _, log := range []string{"vault", "signet"} {
		t.Run(log, func(t *testing.T) {
			f := newTraceFixture(t, unhashedLog)
			f.token = new(archivedToken).write(t)
			if err := os.Rename(log+"-20260310", log+"-20260311.late"); err != nil {
				t.Fatal(err)
			}
			testutil.WriteFile(t, log+"-20260310", testutil.ReadFile(t, log+"-20260309"))
			stdout, _ := f.trace(clitest.ExitOK, f.token, "-")
			clitest.WantContains(t, stdout, log+"-20260311.late")
		})
	}
}

func TestTraceFailsForUnreadableFileOfOwnDay(t *testing.T) {
	f := newTraceFixture(t, unhashedLog)
	f.token = new(archivedToken).write(t)
	testutil.WriteFile(t, "vault-20260310.xz", "\xfd7zXZ\x00")
	_, stderr := f.trace(clitest.ExitFailed, f.token, "-")
	clitest.WantContains(t, stderr, "xz files are not supported")
}

func TestTraceFailsIfFilesCannotBeListed(t *testing.T) {
	for _, log := range []string{"vault", "signet"} {
		t.Run(log, func(t *testing.T) {
			f := newTraceFixture(t, unhashedLog)
			f.token = new(archivedToken).write(t)
			// A link to itself stands in for a denied permission, which would not stop root.
			if err := os.Symlink("20260310", "20260310"); err != nil {
				t.Fatal(err)
			}
			testutil.WriteFile(t, "signet.yaml", strings.Replace(string(testutil.ReadFile(t, "signet.yaml")), log+"-%Y%m%d*", "%Y%m%d/*", 1))
			_, stderr := f.trace(clitest.ExitFailed, f.token, "-")
			clitest.WantContains(t, stderr, "too many levels of symbolic links")
		})
	}
}

// The token's own day explains it, but the skipped directory could hold its revocation.
func TestTraceWarnsOfUnreadableDirectory(t *testing.T) {
	for _, log := range []string{"vault", "signet"} {
		t.Run(log, func(t *testing.T) {
			f := newTraceFixture(t, unhashedLog)
			f.token = new(archivedToken).write(t)
			if err := errors.Join(os.Symlink(".", "node1"), os.Symlink("node2", "node2")); err != nil {
				t.Fatal(err)
			}
			testutil.WriteFile(t, "signet.yaml", strings.Replace(string(testutil.ReadFile(t, "signet.yaml")), log+"-%Y", "node*/"+log+"-%Y", 1))
			_, stderr := f.trace(clitest.ExitOK, f.token, "-")
			clitest.WantContains(t, stderr, "cannot search node2")
		})
	}
}
