package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil/doctest"
)

// TestRunbooks pastes the commands from the key rotation, incident response and recovery
// pages into a shell and runs them against a devstack. It uses only the first of the
// supported shells, because the commands are destructive and cannot be repeated.
func TestRunbooks(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "curl", "curl")
	devstack := harness.StartDevstack(t)
	programs := t.TempDir()
	harness.InstallVaultCommand(t, programs)
	if err := os.Symlink(harness.SignetForCommands(t), filepath.Join(programs, "signet")); err != nil {
		t.Fatal(err)
	}

	setup := "cd " + devstack.Dir + "\n. ./env\nPATH=" + programs + ":$PATH\n" + `
cp -p signet.yaml restored.yaml
signet client add orders --audience https://api.example.com
signet vault secret-id new --for app2
signet vault secret-id new --for app2 --keeper
log_in() {
  curl -fsS -u "$SIGNET_CLIENT_ID:$SIGNET_CLIENT_SECRET" "$SIGNET_URL/v1/tokens" -H 'Content-Type: application/json' -d "$1"
}
log_in '{"subject": "user:alice@example.com", "refresh": true}'
`
	// This session has no address, so it would fail the offboarding if it began before.
	const theft = `log_in '{"subject": "user:alice", "refresh": true, "label": "stolen laptop"}'` + "\n"

	// The incidents revoke every key, so the JWKS is empty until the replica reads the new one.
	const awaitNewKey = `curl -fsS --retry 30 --retry-max-time 60 -u "$SIGNET_CLIENT_ID:$SIGNET_CLIENT_SECRET" "$SIGNET_URL/oauth2/token" -d grant_type=client_credentials` + "\n"
	// As on a packaged host, the incidents' commands find the configuration only with sudo.
	incidents := `sudo() { shift; "$@" --config "$SIGNET_CONFIG"; }` + "\ncd " + t.TempDir() + "\n" +
		readIncidents(t).Commands(t) + "cd " + devstack.Dir + "\n"
	commands := doctest.Read(t, "docs/operate/keys.md").Commands(t) + incidents + awaitNewKey + doctest.Read(t, "docs/operate/recovery.md").Section(t, "Restore Vault").Commands(t)
	commands = strings.NewReplacer(
		"--for HOST", "--for app2", "https://tokens.example.com", "$SIGNET_URL",
		"--reason HR-77\n", "--reason HR-77\n"+theft,
		"audit tokens ", "audit tokens --records "+filepath.Join(devstack.Dir, "logs", "issuance.jsonl")+" ", // this is no audit host
	).Replace(commands)

	// The rotate and revoke commands need --yes because there is no terminal for a
	// confirmation prompt.
	commands = regexp.MustCompile(`(?m)^.*signet .* (rotate |revoke |revoke-all).*$`).ReplaceAllStringFunc(commands, func(line string) string {
		if strings.Contains(line, "--dry-run") {
			return line
		}
		return line + " --yes"
	})

	out := Paste(t, Shells[0], setup+commands)
	wantNoWarning(t, out)

	for what, pattern := range map[string]string{
		"the new version":     `signet-es256 +2 +\S{43} +published`,
		"the revoked kid":     `done: revocation list +\S{43}`,
		"the user's session":  `stolen laptop`,
		"the revoked session": `Sessions revoked: 1\.`,
		"the published kid":   `"kid":"\S{43}"`,
		"the replacement key": `signet-es256 +3 +\S{43} +active`,
	} {
		if !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("the runbooks' commands do not show %s (%s):\n%s", what, pattern, out)
		}
	}
}

// expectedWarning matches the warning about the devstack's short publish_delay, and those whose
// action is a procedure's next step.
var expectedWarning = regexp.MustCompile(`\]\.publish_delay: |until they refresh the JWKS|is exportable, .* neither start|--all does not revoke`)

// wantNoWarning fails the test on any other warning. A warning during a correct procedure would
// teach operators to ignore the warnings about a revocation that missed.
func wantNoWarning(t *testing.T, output string) {
	t.Helper()
	for _, warning := range regexp.MustCompile(`(?m)^warning: .*`).FindAllString(output, -1) {
		if !expectedWarning.MatchString(warning) {
			t.Errorf("the procedure printed %q", warning)
		}
	}
}
