package clientcmd

import (
	"regexp"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

func TestTakingAccessAwayEndsWithConfirmation(t *testing.T) {
	t.Parallel()
	// The fixture puts stderr after stdout.
	confirmation := regexp.MustCompile(`fails if a replica lacks the change:\s+signet sessions revoke --client orders --config \S+\n(warning: .*\n)*\z`)
	for line, want := range map[string]bool{
		"secret orders --replace":         true,
		"disable orders":                  true,
		"remove orders --yes":             true,
		"secret orders --replace -o json": false,
		"secret orders":                   false,
		"enable orders":                   false,
		"remove orders --dry-run":         false,
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			f := newClientsFixture(t, map[string]string{"shop.yaml": ordersFile})

			out := f.run(t, clitest.ExitOK, line)

			expect.Equal(t, "ends with the confirmation:\n"+out, confirmation.MatchString(out), want)
		})
	}
}
