package manual

import (
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil/doctest"
)

// TestREADME pastes commands into each shell and runs them against a devstack. The commands
// come from README.md, docs/tutorial.md, docs/audit/using.md and the output of "make run".
func TestREADME(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "jq", "jq")
	tutorial := readTutorial(t)
	// The tutorial's last step causes a finding, so it follows the audit commands, and each shell
	// needs a new devstack.
	lastStep := tutorial.Section(t, "8. Sign without Signet").Commands(t)
	commands := doctest.Read(t, "README.md").Commands(t) + doctest.Replace(t, tutorial.Name, tutorial.Commands(t), lastStep, "")
	// The devstack has no audit host and no past days, so flags name its logs.
	const vaultLog = `--vault-log "$SIGNET_VAULT_LOG"`
	audit := doctest.Read(t, "docs/audit/using.md")
	for _, command := range []string{
		audit.BlockWith(t, "audit trace", "trace -", "trace - "+vaultLog),
		audit.BlockWith(t, "audit tokens", "--month 2026-11", `--records "$SIGNET_RECORDS"`),
		audit.BlockWith(t, "audit reconcile", "--since 2026-11-15 --until 2026-11-16", vaultLog),
		audit.BlockWith(t, "audit report", "--month 2026-11", vaultLog, "/var/lib/signet", ".devstack"),
	} {
		commands += doctest.Replace(t, audit.Name, command, "sudo -u signet signet", "signet", "\n", " --config \"$SIGNET_CONFIG\"\n")
	}
	ForEachShell(t, func(t *testing.T, shell []string) {
		t.Parallel()
		devstack := harness.StartDevstack(t)
		enterCheckout := "cd '" + checkoutWith(t, devstack) + "'\n"

		out := Paste(t, shell, enterCheckout+commands+lastStep)
		for what, pattern := range map[string]string{
			"a verified token":                  `\{'iss': 'http://.*'sub': 'demo'`,
			"an active token before the replay": `"active":true`,
			"inactive tokens after the replay":  `(?s)invalid_grant.*invalid_grant.*\{"active":false\}.*\{"active":false\}`,
			"the revoked sessions":              `"label":"Firefox on Linux"`,
			"that both logs agree":              `(?s)no findings.*no findings`,
			"the trace of a token":              `SIGNED: Vault signed the token`,
			"the audit report":                  `report\.html: \d+ tokens`,
			"the ring's key versions":           `signet-es256 +\d +\S{43} +published`,
			"the unrecorded signature":          `(?s)no alarms.*undeclared_signature.*exit code 3.*no alarms`,
		} {
			if !regexp.MustCompile(pattern).MatchString(out) {
				t.Errorf("the README's commands do not show %s (%s):\n%s", what, pattern, out)
			}
		}

		pastePrintedCommands(t, shell, enterCheckout, devstack)
	})
}

// pastePrintedCommands runs the commands that `make run` prints, which are indented.
func pastePrintedCommands(t *testing.T, shell []string, enterCheckout string, devstack *harness.Devstack) {
	t.Helper()
	instructions := regexp.MustCompile(`(?s)In another terminal:\n(.*)`).FindString(devstack.Output())
	commands := strings.Join(regexp.MustCompile(`(?m)^  .*$`).FindAllString(instructions, -1), "\n")
	out := Paste(t, shell, enterCheckout+commands)
	if !strings.Contains(out, `"access_token"`) || strings.Contains(out, `"error"`) {
		t.Errorf("the commands printed by `make run` failed:\n%s", out)
	}
}

// `make run` uses a local image of Vault if the PATH has no Vault.
func TestRunWithVaultImage(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Docker)
	harness.NeedProgram(t, "jq", "jq")

	devstack := harness.StartDevstack(t)

	pastePrintedCommands(t, []string{"sh"}, "cd '"+checkoutWith(t, devstack)+"'\n", devstack)
}

// TestDocs pastes the commands that create operators' Vault tokens into each shell and runs
// them against a devstack. The commands must tolerate a trailing slash in VAULT_ADDR.
func TestDocs(t *testing.T) {
	t.Parallel()
	devstack := harness.StartDevstack(t)
	binDir := t.TempDir()
	harness.InstallVaultCommand(t, binDir)
	commands := doctest.Read(t, "docs/deploy/vault.md").Section(t, "Token for setup").Commands(t) +
		doctest.Read(t, "docs/operate/vault.md").Section(t, "Token for key management").Commands(t)
	environment := ". " + devstack.Dir + "/env\nVAULT_ADDR=$VAULT_ADDR/\nPATH=" + binDir + ":$PATH\n"
	ForEachShell(t, func(t *testing.T, shell []string) {
		out := Paste(t, shell, environment+commands)
		if strings.Contains(out, `"errors"`) || strings.Contains(out, "no changes were made") {
			t.Errorf("the documented commands failed:\n%s", out)
		}
	})
}
