package keyscmd

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/internal/wait"
	"signet/testutil/expect"
	"signet/testutil/realtest"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// logOnly revokes a version of ring es in the log alone, as after a loss of Redis that no replica
// has repaired yet. It returns the kid.
func (f *keysFixture) logOnly(t *testing.T, version int) string {
	t.Helper()
	kid := f.kids(t)["es"][version]
	if err := f.log().AppendKIDs(t.Context(), []string{kid}); err != nil {
		t.Fatal(err)
	}
	return kid
}

func TestKeysCommandsKnowKIDThatOnlyTheLogHas(t *testing.T) {
	f := newKeysFixture(t)
	f.Vault.Rotate("es")
	kid := f.logOnly(t, 2)

	for _, redisErr := range []string{"ERR unavailable", ""} {
		f.Redis.SetError(redisErr)
		stdout, _ := f.runKeys(t, clitest.ExitOK, []string{"list"})
		clitest.WantContains(t, strings.Join(strings.Fields(stdout), " "),
			"es 2 "+kid+" revoked",
			kid+" - - - log STILL IN RING es; run: signet keys revoke --kid "+kid)
	}

	// Replicas would refuse to sign with version 2.
	f.runKeys(t, clitest.ExitOK, []string{"revoke", "--yes", "--version", "1"}, "Version 3 is now the signing version")
}

func TestKeysRevokeDoesNotSpareKIDThatTheLogHas(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.logOnly(t, 1)
	f.deny("transit/keys/es/rotate")

	_, stderr := f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--kid", kid})

	expect.Equal(t, "says that the key still signs", strings.Contains(stderr, "still signs"), false)
	f.wantRevoked(t, kid, true)
}

// Vault does not list a retired version, and the log does not name a kid's version.
func TestKeysListDoesNotCallRetiredKeyGone(t *testing.T) {
	f := newKeysFixture(t)
	f.Vault.Rotate("es")
	kid := f.logOnly(t, 1)
	f.Vault.SetMinimums("es", vaulttest.Minimums{MinDec: 2, MinEnc: 2})
	f.Redis.FlushAll()

	stdout, _ := f.runKeys(t, clitest.ExitOK, []string{"list"})
	clitest.WantContains(t, strings.Join(strings.Fields(stdout), " "), kid+" - - - log MAY BE RETIRED in es; run: signet keys trim --ring es")

	f.runKeys(t, clitest.ExitOK, []string{"trim", "--ring", "es", "--force", "--yes"})
	stdout, _ = f.runKeys(t, clitest.ExitOK, []string{"list"})
	clitest.WantContains(t, strings.Join(strings.Fields(stdout), " "), kid+" - - - log gone")
}

func TestKeysListWarnsOnceIfLogIsUnavailable(t *testing.T) {
	for name, c := range map[string]struct {
		status          int
		message, remedy string
	}{
		"denied":       {http.StatusForbidden, "permission denied", "signet-key-operator policy"},
		"not mounted":  {http.StatusNotFound, "no handler for route", "mounts the log's engine"},
		"deleted head": {http.StatusNotFound, "the secret's newest version was deleted", "`vault kv undelete`"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.addHS256Ring(t)
			f.Vault.Fail(func(_, path string) error {
				if path == logHead {
					return &vaultapi.Error{Status: c.status, Messages: []string{c.message}}
				}
				return nil
			})

			_, stderr := f.runKeys(t, clitest.ExitOK, []string{"list"}, "active", c.remedy)

			expect.Equal(t, "warnings", strings.Count(stderr, "revoked kids may be missing"), 1)
		})
	}
}

func TestLongForcedRevocationWithFrozenLog(t *testing.T) {
	realtest.Long(t)
	f := newKeysFixture(t)
	f.Vault.Hook(func(ctx context.Context, _, path string) {
		if path == logHead {
			wait.Sleep(ctx, 4*forcedCheckTimeout) // within the timeout that applies without --force
		}
	})
	f.runKeys(t, clitest.ExitOK, []string{"revoke", "--dry-run", "--force", "--all"}, "revoked kids may be missing")
}
