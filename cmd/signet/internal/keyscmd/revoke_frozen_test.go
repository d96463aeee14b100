package keyscmd

import (
	"context"
	"strings"
	"testing"
	"time"

	"signet/cmd/signet/internal/clitest"
	"signet/internal/wait"
	"signet/testutil/realtest"
)

// Vault responds only once the kid is on the revocation list.
func TestLongForcedRevocationWithFrozenVault(t *testing.T) {
	realtest.Long(t)
	f := newKeysFixture(t)
	kid := f.kids(t)["es"][1]
	deadline := time.Now().Add(15 * time.Second)
	f.Vault.Hook(func(ctx context.Context, _, _ string) {
		for !f.Redis.Exists("signet:revoked") && wait.Sleep(ctx, 20*time.Millisecond) {
			if time.Now().After(deadline) {
				t.Error("the kid was not listed within 15 seconds")
				return
			}
		}
	})
	_, stderr := f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--force", "--kid=" + kid},
		"waiting for Vault at http://", "waiting for Vault to read transit/keys/es", "no response in time")
	if strings.Contains(stderr, "interrupted") {
		t.Errorf("a timeout was reported as an interruption:\n%s", stderr)
	}
	f.wantRevoked(t, kid, true)
	runPrintedCommands(t, stderr)
}

func TestKeysRevokeSuggestsKIDIfRingIsUnavailable(t *testing.T) {
	f := newKeysFixture(t)
	f.Vault.Hook(func(_ context.Context, _, path string) { f.Vault.Seal(path == "transit/keys/es") })
	f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--all"}, `reading ring "es"`, "use --kid with --force")
}

func TestLongForcedRevocationWithFrozenPermissionCheck(t *testing.T) {
	realtest.Long(t)
	f := newKeysFixture(t)
	f.Vault.Hook(func(ctx context.Context, _, path string) {
		if path == "sys/capabilities-self" {
			wait.Sleep(ctx, 4*forcedCheckTimeout) // within the timeout that applies without --force
		}
	})
	f.runKeys(t, clitest.ExitOK, []string{"revoke", "--dry-run", "--force", "--all"}, "cannot check your token's permissions")
}
