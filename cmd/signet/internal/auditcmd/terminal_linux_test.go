package auditcmd

import (
	"regexp"
	"strings"
	"testing"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

var cellGap = regexp.MustCompile(`  +`)

// compact removes what a terminal's layout may change in a sentence.
func compact(text string) string { return strings.Join(strings.Fields(withoutZones(text)), "") }

// wantOnScreen checks that screen has each of parts, however it is wrapped.
func wantOnScreen(t *testing.T, screen string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(compact(screen), compact(part)) {
			t.Errorf("the terminal lacks %q:\n%s", part, screen)
		}
	}
}

func wantOffScreen(t *testing.T, screen string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(compact(screen), compact(part)) {
			t.Errorf("the terminal shows %q:\n%s", part, screen)
		}
	}
}

// wantNoImitation checks that no line begins like verdict, and that the terminal would break none.
func wantNoImitation(t *testing.T, screen, verdict string) {
	t.Helper()
	if strings.Contains("\n"+screen, "\n"+verdict) {
		t.Errorf("a line begins with %q:\n%s", verdict, screen)
	}
	// A command is never wrapped, and this one takes only a single word from the log.
	revokeSigner := regexp.MustCompile(`^signet vault secret-id revoke --signer \S+ --config signet.yaml$`)
	for line := range strings.SplitSeq(screen, "\n") {
		if len(line) > 80 && !revokeSigner.MatchString(line) {
			t.Errorf("the terminal would break %q", line)
		}
	}
}

// imitation returns text that would continue with verdict on a new line if it were printed whole,
// whichever column it starts in.
func imitation(verdict string) string {
	return "`" + strings.Repeat(verdict+" ", 20) + "`"
}

func TestSenderHasOneNameInEveryOutput(t *testing.T) {
	for name, tc := range map[string]struct {
		sender vaultlogtest.Identity
		want   string
	}{
		"a manual token": {manualToken("signer"), "a manually created Vault token"},
		"the issuer":     {vaultlogtest.Identity{Host: "app9"}, "signet-issuer (SecretID for app9)"},
		"an auditor":     {vaultlogtest.Identity{Role: "signet-auditor", Host: "app9"}, "signet-auditor (SecretID for app9)"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 1)
			c.now = march(1, 15)
			c.sendAs(tc.sender, vaultlogtest.Request{Path: "auth/approle/role/signet-issuer/secret-id"})
			c.sendAs(tc.sender, vaultlogtest.Request{Path: "transit/restore/copy"})
			id := c.sendAs(tc.sender, vaultlogtest.Request{Operation: "read", Path: "transit/export/signing-key/es"})
			c.chunks = append(c.chunks, &chunk{"vault.active", c.vaultLog.String(), c.now, c.now})
			c.deliver(march(2, 3))
			const reconcile, days = "reconcile --since 2026-03-01T10:00:00Z --until 2026-03-02", "days --until 2026-03-02T02:00:00Z"

			for _, step := range []struct {
				line string
				code int
			}{
				{reconcile, clitest.ExitFound},
				{reconcile + " --all", clitest.ExitFound},
				{days, clitest.ExitFound},
				{days + " --all", clitest.ExitFound},
				{"trace unknown", clitest.ExitFailed},
				{"trace unknown --all", clitest.ExitFailed},
				{"accept " + id + byAnn, clitest.ExitOK},
			} {
				screen := signet.RunOnTerminal(t, 80, "", step.code, strings.Fields("audit "+step.line)...)
				piped := c.audit(step.code, step.line)

				for _, got := range []string{screen, piped} {
					wantOnScreen(t, got, tc.want)
				}
			}
			clitest.WantContains(t, string(testutil.ReadFile(t, "results/2026-03-01.json")), `"who":"`+tc.want)
		})
	}
}
