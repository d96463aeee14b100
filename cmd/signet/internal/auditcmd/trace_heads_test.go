package auditcmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestTraceAndReconcileRejectEditedRecord(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	f.writeFile("audit.log", f.vaultLog.String())
	f.writeFile("records", f.records.Text())
	f.writeFile("edited", strings.Replace(f.records.Text(), `"client_id":"shop"`, `"client_id":"evil"`, 1))
	run := func(wantCode int, command, records string) string {
		stdout, stderr := signet.Run(t, wantCode, strings.Fields("audit "+command+" --vault-log audit.log --records "+records)...)
		return stdout + stderr
	}

	wantAbsent(t, run(clitest.ExitOK, "trace jti-0", "records"), "record hash")
	clitest.WantContains(t, run(clitest.ExitFound, "trace jti-0", "edited"), "SIGNED, NOT AS RECORDED", "the issuance records were altered", "edited:2")
	clitest.WantContains(t, run(clitest.ExitFound, "reconcile", "edited"), "edited:2")
	run(clitest.ExitOK, "trace jti-1", "edited") // its own head vouches for it
}
