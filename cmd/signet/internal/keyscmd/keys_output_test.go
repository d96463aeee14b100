package keyscmd

import (
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

func TestKeysCommandDoesNotPrintJSONLogs(t *testing.T) {
	f := newKeysFixture(t)
	if _, stderr := f.runKeys(t, clitest.ExitOK, []string{"rotate", "--yes"}, "done: "); strings.Contains(stderr, `{"time"`) || strings.Contains(stderr, "/rotate") {
		t.Errorf("rotate printed a log line for its Vault write: %s", stderr)
	}
	// The public key is printed before Vault drops it, in case the command is interrupted.
	_, stderr := f.runKeys(t, clitest.ExitOK, []string{"revoke", "--all", "--yes"}, "note: keys: removing version (ring=es version=1 kid=", "BEGIN PUBLIC KEY")
	if strings.Contains(stderr, `{"time"`) {
		t.Errorf("revoke printed a JSON log line: %s", stderr)
	}
}

func TestRevokeReportsMissingTokenOnce(t *testing.T) {
	f := newKeysFixture(t)
	t.Setenv("VAULT_TOKEN", "")
	_, stderr := f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--kid", strings.Repeat("A", 43)}, "no Vault token")
	if n := strings.Count(stderr, "no Vault token:"); n != 1 {
		t.Errorf("got the missing-token message %d times, want once:\n%s", n, stderr)
	}
}

// rotateLongAgo makes version 2 of the ring "es" the signing version.
func (f *keysFixture) rotateLongAgo() {
	f.Vault.Rotate("es")
	f.Vault.SetCreationTime("es", 1, time.Now().Add(-100*time.Hour))
	f.Vault.SetCreationTime("es", 2, time.Now().Add(-50*time.Hour))
}

func TestMessagesMatchRingState(t *testing.T) {
	doNothing := func(*keysFixture) {}
	rotate := (*keysFixture).rotateLongAgo
	rotateAndRetire := func(f *keysFixture) {
		rotate(f)
		f.Vault.Retire("es", 2)
	}

	for _, tt := range []struct {
		prepare func(*keysFixture)
		args    string
		code    int
		want    string
	}{
		{doNothing, "revoke", clitest.ExitUsage, "usage error: specify --kid"},
		{doNothing, "revoke --yes", clitest.ExitUsage, "usage error: specify --kid"},
		{doNothing, "revoke --version 0", clitest.ExitUsage, "--version is 0"},
		{doNothing, "revoke --version 1 --dry-run", clitest.ExitOK, "version 2 will take over signing"},
		{rotate, "revoke --version 1 --dry-run", clitest.ExitOK, "version 2 will continue to sign."},
		{doNothing, "retire --yes", clitest.ExitOK, "there are no older versions"},
		{rotateAndRetire, "retire --yes", clitest.ExitOK, "all versions below 2 are already retired"},
		{rotateAndRetire, "trim --yes", clitest.ExitFailed, " UTC, or use --force"},
	} {
		f := newKeysFixture(t)
		tt.prepare(f)
		f.runKeys(t, tt.code, strings.Fields(tt.args), tt.want)
	}
}

func TestListReportsRedisOutageOnce(t *testing.T) {
	f := newKeysFixture(t)
	f.addHS256Ring(t)
	f.Redis.Close()
	_, stderr := f.runKeys(t, clitest.ExitOK, []string{"list"})
	if n := strings.Count(stderr, "redis is unavailable"); n != 1 {
		t.Errorf("got %d reports of the outage, want 1:\n%s", n, stderr)
	}
}

func TestBlockedPlanFailsWithItsReason(t *testing.T) {
	const reason = "ring es: a rotation is already in progress"
	f := newKeysFixture(t)
	f.Vault.Rotate("es")

	_, stderr := f.runKeys(t, clitest.ExitFailed, []string{"rotate", "--yes"})

	expect.Equal(t, "lines on stderr", strings.Count(stderr, "\n"), 1)
	clitest.WantContains(t, stderr, "signet: rejected: "+reason, "no changes were made; run the command again once that has changed, or use --force")

	// If the command does not fail, the reason is still a warning.
	f.runKeys(t, clitest.ExitOK, []string{"rotate", "--dry-run"}, "warning: "+reason, "requires --force")
	f.runKeys(t, clitest.ExitOK, []string{"rotate", "--yes", "--force"}, "warning: "+reason)
}

func TestTrimSaysWhyItHasNoPublicKey(t *testing.T) {
	for ring, reason := range map[string]string{"es": "Vault does not list a retired version;", "hs": "HS256 keys do not have one)"} {
		t.Run(ring, func(t *testing.T) {
			f := newKeysFixture(t)
			f.addHS256Ring(t)
			f.Vault.Rotate(ring)
			f.Vault.Retire(ring, 2)

			f.runKeys(t, clitest.ExitOK, []string{"trim", "--yes", "--force", "--ring", ring}, "\nno public key is available ("+reason)
		})
	}
}
