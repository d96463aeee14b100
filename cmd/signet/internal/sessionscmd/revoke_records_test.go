package sessionscmd

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/audit"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestRecordOfSessionNamesNoOther(t *testing.T) {
	f := newSessionsFixture(t)
	auditFile := filepath.Join(t.TempDir(), "issuance.jsonl")
	testutil.WriteFile(t, f.config, string(testutil.ReadFile(t, f.config))+"audit: {stdout: false, replica: host-1, file: "+auditFile+"}\n")
	var sids []string
	for n := range 3 {
		_, sid := f.login(fmt.Sprint("user:", n), "login", "")
		sids = append(sids, sid)
	}
	f.sessions(clitest.ExitOK, "revoke", "--yes", "--reason=INC-7", "--sid="+strings.Join(sids, ","))

	var recorded []string
	for _, r := range clitest.ReadCommandRecords(t, auditFile+".commands", audit.EventCommand) {
		recorded = append(recorded, r.SID)
		want := []string{"--config=" + f.config, "--reason=INC-7", "--sid=" + r.SID, "--yes=true"}
		expect.Equal(t, "Flags", slices.Sorted(slices.Values(r.Flags)), want)
	}
	expect.Equal(t, "recorded sessions", recorded, sids)
}
