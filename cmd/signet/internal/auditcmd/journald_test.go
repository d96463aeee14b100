package auditcmd

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"signet/admin/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
)

// journalOf returns a log as journalctl -o json writes it without --all: with null in place of each text of more than
// 4,096 bytes.
func journalOf(t *testing.T, log, unit string) string {
	t.Helper()
	var b strings.Builder
	for line := range strings.Lines(log) {
		message := []byte("null")
		if len(line) <= 4096 {
			var err error
			message, err = json.Marshal(strings.TrimSuffix(line, "\n"))
			if err != nil {
				t.Fatal(err)
			}
		}
		fmt.Fprintf(&b, `{"_SYSTEMD_UNIT":%q,"MESSAGE":%s}`+"\n", unit, message)
	}
	return b.String()
}

// TestJournalWithoutLongLines: a thief signs 100 times in one request, whose lines are so long that the journal's export
// lacks them. Then nothing is proven. A long line of another program does no harm.
func TestJournalWithoutLongLines(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	honest := journalOf(t, f.vaultLog.String(), "vault.service") + journalOf(t, strings.Repeat("x", 5000)+"\n", "backup.service")
	theft := vaultlogtest.Batch{Time: f.now, Key: "es", Version: 1, By: vaultlogtest.Login{Accessor: "thief", Address: "10.0.0.66"}}
	for range 100 {
		theft.Items = append(theft.Items, vaultlogtest.Item{Input: "dGhpZWY=", Reference: "x"})
	}
	if err := f.log.Write(theft); err != nil {
		t.Fatal(err)
	}
	f.reconcile(clitest.ExitFound)
	withTheft := journalOf(t, f.vaultLog.String(), "vault.service")

	f.vaultLog.Reset()
	f.vaultLog.WriteString(withTheft)
	stdout, _ := f.reconcile(clitest.ExitFailed)
	clitest.WantContains(t, stdout, "damaged_log: 2\n", "journalctl --all")

	f.vaultLog.Reset()
	f.vaultLog.WriteString(honest)
	stdout, _ = f.reconcile(clitest.ExitOK)
	clitest.WantContains(t, stdout, "no findings")
}
