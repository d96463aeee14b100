package keyscmd

import (
	"regexp"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/vaultkeys/vaulttest"
)

func TestExportableRingNeedsNewName(t *testing.T) {
	promise := regexp.MustCompile(`signing version|take over signing|starts signing|SIGNS FROM`)
	for command, want := range map[string]string{
		"revoke --all --dry-run": "Ring es needs a new name",
		"revoke --all --yes":     "Next, rename the ring",
		"rotate --dry-run":       "replicas will not use",
		"rotate --yes":           "Ring es needs a new name",
	} {
		for problem, flags := range map[string]vaulttest.KeyFlags{
			"is exportable":            {Exportable: true},
			"allows plaintext backups": {PlaintextBackup: true},
		} {
			t.Run(command+"/"+problem, func(t *testing.T) {
				f := newKeysFixture(t)
				f.Vault.SetFlags("es", flags)

				stdout, stderr := f.runKeys(t, clitest.ExitOK, strings.Fields(command), want, problem)
				if found := promise.FindString(stdout); found != "" {
					t.Errorf("got %q, although no new version can sign:\n%s", found, stdout)
				}
				if strings.Contains(stderr, "vault init --config") {
					t.Errorf("got a vault init without --narrow-policies, which would fail:\n%s", stderr)
				}
			})
		}
	}
}

func TestRevokingExportableRingGivesOneOrder(t *testing.T) {
	const order = "rename the ring, run `signet vault init --narrow-policies`, and only then restart"
	for name, c := range map[string]struct {
		redisError string
		code       int
	}{
		"complete":      {"", clitest.ExitOK},
		"without Redis": {"ERR unavailable", clitest.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.Vault.SetFlags("es", vaulttest.KeyFlags{Exportable: true})
			f.Redis.SetError(c.redisError)

			stdout, stderr := f.runKeys(t, c.code, []string{"revoke", "--all", "--yes"}, order)

			if rest := strings.ReplaceAll(stdout+stderr, order, ""); regexp.MustCompile(`\brestart\b`).MatchString(rest) {
				t.Errorf("got advice to restart without the steps before it:\n%s", rest)
			}
		})
	}
}
