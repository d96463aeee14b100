package auditcmd

import (
	"testing"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
)

func TestOutsideSignersTokensAreShown(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	accessors := []string{"first", "second"}
	for _, accessor := range accessors {
		f.identity = vaultlogtest.Identity{DisplayName: "token-ci", Accessor: accessor, Policies: []string{"admins"}}
		f.sign("Zm9yZ2Vk", "forged")
	}

	piped, screen := f.bothLayouts("")

	for _, out := range []string{piped, screen} {
		clitest.WantContains(t, out, `Vault token: display name "token-ci", policies admins, issued`)
		for _, accessor := range accessors {
			clitest.WantContains(t, out, f.log.Hash(accessor))
		}
	}
}
