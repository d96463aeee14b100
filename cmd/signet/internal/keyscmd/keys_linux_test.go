package keyscmd

import (
	"io"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

const dryRunLine = "Dry run: no changes were made.\n"

func TestDryRunSaysSoOnTerminal(t *testing.T) {
	for _, c := range []struct {
		args string
		code int
		want bool
	}{
		{"rotate --dry-run", clitest.ExitOK, true},
		{"rotate --dry-run --yes", clitest.ExitOK, true},
		{"retire --dry-run", clitest.ExitOK, true},
		{"trim --dry-run", clitest.ExitOK, true},
		{"revoke --all --dry-run", clitest.ExitOK, true},
		{"revoke --dry-run", clitest.ExitUsage, false},
		{"rotate --dry-run --help", clitest.ExitOK, false},
		{"rotate --yes", clitest.ExitOK, false},
		{"revoke --all --yes", clitest.ExitOK, false},
	} {
		t.Run(c.args, func(t *testing.T) {
			args := append(strings.Fields("keys "+c.args), "--config", newKeysFixture(t).Config)
			screen := signet.RunOnTerminal(t, 100, "", c.code, args...)
			if strings.Contains(screen, dryRunLine) != c.want || strings.HasSuffix(screen, dryRunLine) != c.want {
				t.Errorf("want a last line about the dry run = %t:\n%s", c.want, screen)
			}
		})
	}
}

// A script that captures the plan may go on to apply it, while stderr is the user's terminal.
func TestPipedDryRunPrintsOnlyThePlan(t *testing.T) {
	f := newKeysFixture(t)
	user, terminal := clitest.OpenTerminal(t)
	clitest.SetWidth(t, terminal, 80)
	var plan strings.Builder
	code := signet.Exec(t.Context(), []string{"keys", "rotate", "--dry-run", "--config", f.Config}, &plan, terminal)
	_ = terminal.Close()
	screen, _ := io.ReadAll(user) // fails with EIO at the end
	expect.Equal(t, "exit code", code, clitest.ExitOK)
	clitest.WantContains(t, plan.String(), "transit/keys/es/rotate")
	if strings.Contains(plan.String()+string(screen), "Dry run") {
		t.Errorf("got the plan %q and the screen %q, want no mention of a dry run", &plan, screen)
	}
}

// A step can name a kid, which a script with a terminal may capture.
func TestFinishedStepsHaveNoColor(t *testing.T) {
	screen := signet.RunInColor(t, 500, "", clitest.ExitFailed, "keys", "revoke", "--kid", strings.Repeat("A", 43), "--yes", "--config", newKeysFixture(t).Config)

	clitest.WantContains(t, screen, "\ndone: ")
	for line := range strings.Lines(screen) {
		if strings.HasPrefix(line, "done: ") {
			expect.Equal(t, "step", line, clitest.WithoutColor(line))
		}
	}
}
