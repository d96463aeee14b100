package auditcmd

import (
	"strings"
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
	const wrongFile = "found no issuance record in "
	empty := testutil.TempFile(t, "rotated", "")
	for name, c := range map[string]struct {
		text     string
		wantCode int
		want     string
	}{
		"Vault's log":       {string(testutil.ReadFile(t, f.logPath)), clitest.ExitFailed, wrongFile},
		"junk":              {"junk\n", clitest.ExitFailed, wrongFile},
		"incomplete record": {`{"v":1,"se`, clitest.ExitFailed, wrongFile},
		"empty":             {"", clitest.ExitFailed, wrongFile},
		"junk and a record": {"junk\n" + chain.Text(), clitest.ExitOK, "0 tokens; issuance records: from "},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr := signet.Run(t, c.wantCode, "audit", "tokens", "--records", empty, "--records", testutil.TempFile(t, "records", c.text), "-o", "json")
			clitest.WantContains(t, stderr, c.want)
			if c.wantCode != clitest.ExitOK && stdout != "" {
				t.Errorf("got %q, want no token list", stdout)
			}
		})
	}
}

func TestTokensCommandMessages(t *testing.T) {
	newAuditFixture(t, unhashedLog).writeLogs()
	const exact, unverified = "Values match exactly", "UNVERIFIED"

	for flags, c := range map[string]struct {
		wantCode, wantRows int
		want               string
	}{
		"--jti jti-2":                  {clitest.ExitOK, 1, "1 signing attempt; "},
		"--jti jti-2 --client shop":    {clitest.ExitOK, 1, unverified},
		"--jti jti":                    {clitest.ExitFailed, 0, "no issuance record matches --jti"},
		"--jti -jti":                   {clitest.ExitFailed, 0, exact},
		"--jti=":                       {clitest.ExitUsage, 0, "--jti is empty"},
		"--jti header.claims.secret":   {clitest.ExitUsage, 0, "only the token's jti claim"},
		"--subject alice":              {clitest.ExitOK, 0, exact},
		"--client sho*":                {clitest.ExitOK, 0, exact},
		"--audience api":               {clitest.ExitOK, 0, exact},
		"--ring ES":                    {clitest.ExitOK, 0, exact},
		"--key-version 9":              {clitest.ExitOK, 0, exact},
		"--client x --month 2026-03":   {clitest.ExitFailed, 0, exact},
		"--client shop":                {clitest.ExitOK, 5, "5 tokens; "},
		"--until 2026-03-01T12:00:01Z": {clitest.ExitOK, 0, "0 tokens; "},
		"--until 9999-01-01":           {clitest.ExitFailed, 5, "which is in the future"},
	} {
		stdout, stderr := signet.Run(t, c.wantCode, strings.Fields("audit tokens --records records* "+flags)...)
		clitest.WantContains(t, stderr, c.want)
		if rows := strings.Count(stdout, " shop "); rows != c.wantRows {
			t.Errorf("%s: got %d rows, want %d:\n%s", flags, rows, c.wantRows, stdout)
		}

		needsNoNote := strings.HasSuffix(c.want, "tokens; ")
		noted := strings.Contains(stderr, "note:") || strings.Contains(stderr, "warning:")
		if (needsNoNote && noted) || strings.Contains(stderr, "secret") {
			t.Errorf("%s: got %q, want neither a note nor the token", flags, stderr)
		}
	}
}

func TestTraceWithoutVaultLogSuggestsTokens(t *testing.T) {
	t.Parallel()
	_, stderr := signet.Run(t, clitest.ExitUsage, "audit", "trace", "--records", "never-opened", "jti-1")
	clitest.WantContains(t, stderr, "--vault-log FILE", "signet audit tokens --jti")
}

func TestTokensCommandRejectsEmptyAudience(t *testing.T) {
	t.Parallel()
	_, stderr := signet.Run(t, clitest.ExitUsage, "audit", "tokens", "--records", "never-opened", "--audience=")
	clitest.WantContains(t, stderr, "--audience is empty")
}
