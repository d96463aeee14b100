package auditcmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/cmd/signet/internal/clitest"
	"signet/refresh"
	"signet/testutil"
)

// Eight hours of five-minute tokens make 96 refreshes. This client also retries each of them.
func TestTraceOfLongSessionFitsTerminal(t *testing.T) {
	const refreshes = 96
	f := newTraceFixture(t, unhashedLog)
	at := time.Date(2026, 3, 1, 8, 0, 0, 0, time.UTC)
	chain := recordstest.Chain{Replica: "signet-1"}
	var jtis []string
	for i := range refreshes + 1 {
		jti := fmt.Sprintf("token-%02d", i)
		if i == refreshes/2 {
			jti = "-jti" // the fixture's token, which Vault signed at noon
		}
		jtis = append(jtis, jti)
		chain.Add(at, audit.Record{Event: audit.EventToken, Batch: uint64(2*i + 1), JTI: jti, SID: "s", Grant: "refresh_token", Ring: "signet-eddsa", KeyVersion: 7})
		chain.Add(at, audit.Record{Event: audit.EventRefresh, Kind: string(refresh.EventGrace), SID: "s"})
		at = at.Add(5 * time.Minute)
	}
	chain.Add(at, audit.Record{Event: audit.EventRefresh, Kind: string(refresh.EventReuse), SID: "s", ClientID: "replaying-client"})
	testutil.WriteFile(t, "records", chain.Text())
	testutil.WriteFile(t, "jti", "-jti")
	args := []string{"audit", "trace", "jti", "--vault-log", f.logPath, "--records", "records"}

	screen := signet.RunOnTerminal(t, 100, "", clitest.ExitOK, args...)
	if lines := strings.Count(screen, "\n"); lines > 30 {
		t.Errorf("got %d lines, want at most 30:\n%s", lines, screen)
	}
	clitest.WantContains(t, screen, "-jti", "replaying-client", "with 97 tokens", "97 refresh tokens retried", "--all")

	for _, format := range []string{"table", "json"} {
		t.Run(format, func(t *testing.T) {
			piped, _ := signet.Run(t, clitest.ExitOK, append(args, "-o", format)...)
			clitest.WantContains(t, piped, jtis...)
			if n := strings.Count(piped, string(refresh.EventGrace)); n != len(jtis) || strings.Contains(piped, "--all") {
				t.Errorf("got %d retries, want all %d and no summary:\n%s", n, len(jtis), piped)
			}
		})
	}
}
