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

func TestTokensCommandFindsSanitizedValues(t *testing.T) {
	secretLike := "sgc_" + strings.Repeat("a", 43)

	for name, c := range map[string]struct {
		recorded, filter string
		wantFound        bool
		wantCode         int
	}{
		"direction mark":         {`dana\u200f`, "dana\u200f", true, clitest.ExitOK},
		"escape as recorded":     {`dana\u200f`, `dana\u200f`, true, clitest.ExitOK},
		"unescaped record":       {"dana\u200f", "dana\u200f", true, clitest.ExitOK},
		"another mark":           {`dana\u200f`, "dana\u200e", false, clitest.ExitOK},
		"masked":                 {"sgc_...", secretLike, true, clitest.ExitFailed},
		"mask as recorded":       {"sgc_...", "sgc_...", true, clitest.ExitOK},
		"masked without a match": {"dana", secretLike, false, clitest.ExitOK},
	} {
		for _, flag := range []string{"subject", "client", "audience"} {
			t.Run(name+"/"+flag, func(t *testing.T) {
				at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
				chain := recordstest.Chain{Replica: "r1"}
				chain.Add(at, audit.Record{Event: audit.EventStart})
				chain.Add(at, audit.Record{Event: audit.EventToken, Batch: 2, JTI: "the-jti", Subject: c.recorded, ClientID: c.recorded, Audience: []string{c.recorded}})
				file := testutil.TempFile(t, "records", chain.Text())

				stdout, stderr := signet.Run(t, c.wantCode, "audit", "tokens", "--records", file, "--"+flag, c.filter)
				if found := strings.Contains(stdout, "the-jti"); found != c.wantFound {
					t.Errorf("got found = %t:\n%s", found, stdout)
				}
				if c.wantCode == clitest.ExitFailed {
					clitest.WantContains(t, stderr, `"sgc_..."`)
				}
				if strings.Contains(stderr, secretLike) {
					t.Errorf("the output repeats what may be a secret: %s", stderr)
				}
			})
		}
	}
}
