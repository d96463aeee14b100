package auditcmd

import (
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

func TestTokensCommandGivenNoRecords(t *testing.T) {
	f := newTraceFixture(t, unhashedLog)
	chain := recordstest.Chain{Replica: "r1"}
	chain.Add(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), audit.Record{Event: audit.EventStart})
	const wrongFile, noRecords = "found no issuance record in ", "0 tokens; the input has no issuance records"
	for name, c := range map[string]struct {
		text     string
		wantCode int
		want     string
	}{
		"Vault's log":       {string(testutil.ReadFile(t, f.logPath)), clitest.ExitFailed, wrongFile},
		"junk":              {"junk\n", clitest.ExitFailed, wrongFile},
		"incomplete record": {`{"v":1,"se`, clitest.ExitFailed, wrongFile},
		"empty":             {"", clitest.ExitOK, noRecords},
		"junk and a record": {"junk\n" + chain.Text(), clitest.ExitOK, "0 tokens; issuance records: from "},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr := signet.Run(t, c.wantCode, "audit", "tokens", "--records", testutil.TempFile(t, "records", c.text), "-o", "json")
			clitest.WantContains(t, stderr, c.want)
			if c.wantCode != clitest.ExitOK && stdout != "" {
				t.Errorf("got %q, want no token list", stdout)
			}
		})
	}
}
