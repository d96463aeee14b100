package auditcmd

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
)

// formatJournal formats log as `journalctl -o json` would. Without --all, journalctl prints
// null in place of any message longer than 4,096 bytes.
func formatJournal(t *testing.T, log, unit string) string {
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

// An attacker's batch of 100 signatures produces log lines so long that journalctl omits
// them, so the result must be inconclusive. If journalctl omits another program's lines,
// the result must not change.
func TestJournalOmitsLongLines(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	benignJournal := formatJournal(t, f.vaultLog.String(), "vault.service") + formatJournal(t, strings.Repeat("x", 5000)+"\n", "backup.service")
	attack := vaultlogtest.Batch{Time: f.now, Key: "es", Version: 1, Requester: vaultlogtest.Identity{Accessor: "attacker", Address: "10.0.0.66"}}
	for range 100 {
		attack.Items = append(attack.Items, vaultlogtest.Item{Input: "Zm9yZ2Vk", Reference: "x"})
	}
	if err := f.log.Write(attack); err != nil {
		t.Fatal(err)
	}
	f.reconcile(clitest.ExitFound)
	attackJournal := formatJournal(t, f.vaultLog.String(), "vault.service")

	f.vaultLog.Reset()
	f.vaultLog.WriteString(attackJournal)
	stdout, _ := f.reconcile(clitest.ExitFailed)
	clitest.WantContains(t, stdout, "damaged_log (inconclusive): 2\n", "journalctl --all")

	f.vaultLog.Reset()
	f.vaultLog.WriteString(benignJournal)
	stdout, _ = f.reconcile(clitest.ExitOK)
	clitest.WantContains(t, stdout, "no findings")
}
