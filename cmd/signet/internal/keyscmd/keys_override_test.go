package keyscmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
	"signet/vaultkeys/vaulttest"
)

// useStagingVault points VAULT_ADDR at another Vault, which has a key named "es" too.
func useStagingVault(t *testing.T) *vaulttest.Fake {
	t.Helper()
	staging, address := clitest.FakeTransit(t)
	staging.CreateKey("es", "ecdsa-p256")
	t.Setenv("VAULT_ADDR", address)
	return staging
}

func wantNoWrites(t *testing.T, vault *vaulttest.Fake) {
	t.Helper()
	for _, path := range []string{"transit/keys/es/rotate", "transit/keys/es/config", "transit/keys/es/trim", logHead} {
		expect.Equal(t, "writes to "+path, vault.Calls("write", path), 0)
	}
}

func TestRefusedRevocationLeavesRedisAlone(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.RecordKID(t)
	useStagingVault(t)

	for _, line := range []string{"revoke --all --force --yes", "revoke --version 1 --yes", "revoke --yes --kid=" + kid} {
		f.runKeys(t, clitest.ExitFailed, strings.Fields(line), "unset VAULT_ADDR")
	}

	f.wantRevoked(t, kid, false)
}

// The procedure for a Vault outage must work with any VAULT_ADDR.
func TestForcedKIDIsRevokedDespiteOtherVault(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.RecordKID(t)
	staging := useStagingVault(t)
	t.Setenv("UNSET", "host") // the host's own token

	_, stderr := f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--force", "--kid=" + kid})

	f.wantRevoked(t, kid, true)
	expect.Equal(t, "kids in the log", f.loggedKIDs(t), []string{kid})
	wantNoWrites(t, staging)
	_, ending, _ := strings.Cut(stderr, "\nto use the Vault at ")
	clitest.WantContains(t, ending, "a copy of "+f.Config, "run:\n  VAULT_ADDR= signet keys revoke --config "+f.Config)

	t.Setenv("VAULT_ADDR", "")
	runPrintedCommands(t, strings.ReplaceAll(stderr, "VAULT_ADDR= ", ""))
	expect.Equal(t, "versions", len(f.kids(t)["es"]), 2)
}
