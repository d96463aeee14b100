package auditcmd

import (
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

func TestReportNamesLogoutOfAllUsers(t *testing.T) {
	const key = "transit/keys/signet-refresh"
	rotated := []byte(`{"latest_version":2,"min_encryption_version":1,"min_decryption_version":1}`)
	minimums := []byte(`{"min_encryption_version":2,"min_decryption_version":2}`)
	retired := []byte(`{"latest_version":2,"min_encryption_version":2,"min_decryption_version":2}`)
	f := newAuditFixture(t, unhashedLog)
	for _, r := range []vaultlogtest.Request{
		{Time: f.now.Add(-2 * time.Second), Path: key + "/rotate", Response: rotated},
		{Time: f.now.Add(-time.Second), Path: key + "/config", Data: minimums, Response: retired},
	} {
		if err := f.log.Request(r); err != nil {
			t.Fatal(err)
		}
	}
	f.addRecord(audit.Record{Event: audit.EventCommand, Kind: audit.SessionsRevokeAll, User: "ada", Flags: []string{"--reason=INC-7"}})
	f.writeLogs()

	signet.Run(t, clitest.ExitOK, "audit", "report", "--records=records*", "--vault-log=audit.log", "--out=report.html")

	page := string(testutil.ReadFile(t, "report.html"))
	clitest.WantContains(t, page, "1 logout of all users", "All users were logged out at", "with the reason “INC-7”", "Logout of all users")
	wantAbsent(t, page, "key version was revoked")
	wantAbsent(t, page, "emergency key change")
}
