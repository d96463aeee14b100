package keyscmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestKeysDoesNotPrintJSONLogs(t *testing.T) {
	f := newKeysFixture(t)
	if _, stderr := f.runKeys(t, clitest.ExitOK, []string{"rotate", "--yes"}, "done: "); strings.Contains(stderr, `{"time"`) || strings.Contains(stderr, "/rotate") {
		t.Errorf("rotate printed a log line for its Vault write: %s", stderr)
	}
	// The public key is printed before Vault drops it, in case the command is interrupted.
	_, stderr := f.runKeys(t, clitest.ExitOK, []string{"revoke", "--all", "--yes"}, "note: keys: removing version (ring=es version=1 kid=", "BEGIN PUBLIC KEY")
	if strings.Contains(stderr, `{"time"`) {
		t.Errorf("revoke printed a JSON log line: %s", stderr)
	}
}

func TestRevokeReportsMissingTokenOnce(t *testing.T) {
	f := newKeysFixture(t)
	clitest.ClearVaultToken(t)
	_, stderr := f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--kid", strings.Repeat("A", 43)}, "no Vault token")
	if n := strings.Count(stderr, "no Vault token:"); n != 1 {
		t.Errorf("got the missing-token message %d times, want once:\n%s", n, stderr)
	}
}
