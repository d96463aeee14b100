package keyscmd

import (
	"testing"

	"signet/cmd/signet/internal/clitest"
)

// The tests of package keyadmin show that these versions are deleted.
func TestRevokeHelpWarnsAboutNewerVersions(t *testing.T) {
	t.Parallel()
	cmd := newRevokeCommand()
	clitest.WantContains(t, cmd.Long, "deletes every newer version", "while Redis is unavailable")
	clitest.WantContains(t, cmd.Flag("rotate").Usage, "delete", "newer")
}
