package keyscmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// A later write that succeeds must not hide that the site still accepts a key.
func TestKeysRevokeFailsIfSiteRejectsOneKID(t *testing.T) {
	for version := 1; version <= 2; version++ {
		f := newKeysFixture(t) // provides the second site's Redis
		f.Vault.Rotate("es")
		kid := f.kids(t)["es"][version]
		firstConfig := strings.ReplaceAll(string(testutil.ReadFile(t, f.Config)), f.Redis.Addr(), miniredis.RunT(t).Addr())
		f.Redis.Server().SetPreHook(func(peer *server.Peer, _ string, args ...string) bool {
			rejected := slices.Contains(args, kid)
			if rejected {
				peer.WriteError("MISCONF Errors writing to the AOF file")
			}
			return rejected
		})
		args := []string{"revoke", "--yes", "--all", "--config", testutil.TempFile(t, "first.yaml", firstConfig)}
		f.runKeys(t, clitest.ExitFailed, args, "MISCONF", "to finish the revocation")
	}
}
