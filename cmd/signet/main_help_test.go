package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

// forEachHelpPage runs a subtest for each command, including cobra's completion commands. It
// passes the arguments that print the command's help.
func forEachHelpPage(t *testing.T, test func(t *testing.T, cmd *cobra.Command, args []string)) {
	t.Helper()
	root := newRootCommand()
	root.InitDefaultCompletionCmd()

	for queue := []*cobra.Command{root}; len(queue) > 0; queue = queue[1:] {
		cmd := queue[0]
		queue = append(queue, cmd.Commands()...)
		args := append(strings.Fields(cmd.CommandPath())[1:], "--help")
		t.Run(cmd.CommandPath(), func(t *testing.T) { test(t, cmd, args) })
	}
}

// unwrapped returns the words of text, separated by single spaces.
func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestHelpStartsWithShortSummary(t *testing.T) {
	t.Parallel()
	forEachHelpPage(t, func(t *testing.T, _ *cobra.Command, args []string) {
		page, _ := signet.Run(t, clitest.ExitOK, args...)

		summary, _, _ := strings.Cut(page, "\n\nUsage:\n")
		if rows := strings.Count(summary, "\n") + 1; rows > 4 {
			t.Errorf("the summary has %d rows, want at most 4:\n%s", rows, summary)
		}
		if !strings.HasSuffix(summary, ".") {
			t.Errorf("the summary does not end with a period:\n%s", summary)
		}
	})
}

func TestHelpLosesNoText(t *testing.T) {
	t.Parallel()
	forEachHelpPage(t, func(t *testing.T, cmd *cobra.Command, args []string) {
		page, _ := signet.Run(t, clitest.ExitOK, args...)

		summary, details, _ := strings.Cut(cmd.Long, "\n\n")
		clitest.WantContains(t, unwrapped(page), unwrapped(summary), unwrapped(details))
		clitest.WantContains(t, page, cmd.Example)
	})
}

func TestSummaryNamesSurprisingEffects(t *testing.T) {
	t.Parallel()
	for command, effects := range map[string][]string{
		"audit accept":        {"without a prompt"},
		"client remove":       {"does not revoke"},
		"health":              {"stays ready during a Vault or Redis outage"},
		"init":                {"If no setting is missing, it changes Vault without asking"},
		"keys retire":         {"can be undone", `"signet keys revoke" for a leaked key`},
		"keys revoke":         {"all older versions", "cannot be undone", "every newer version"},
		"keys trim":           {"Permanently"},
		"sessions revoke":     {"cannot be undone", "tokens that have no session"},
		"sessions revoke-all": {"cannot be undone", "every site"},
		"vault init":          {"--new-keys can log out all users"},
		"vault secret-id new": {"old SecretID stays valid"},
	} {
		t.Run(command, func(t *testing.T) {
			page, _ := signet.Run(t, clitest.ExitOK, strings.Fields(command+" --help")...)

			summary, _, _ := strings.Cut(page, "\nUsage:\n")
			clitest.WantContains(t, unwrapped(summary), effects...)
		})
	}
}

func TestHelpShowsNoGoTypes(t *testing.T) {
	t.Parallel()
	goType := regexp.MustCompile(`(?i)--\S+ (string|u?int|float|bool)\w*  `)

	forEachHelpPage(t, func(t *testing.T, _ *cobra.Command, args []string) {
		page, _ := signet.Run(t, clitest.ExitOK, args...)

		expect.Equal(t, "flags with a Go type", goType.FindAllString(page, -1), nil)
	})
}

func TestHelpNamesValues(t *testing.T) {
	t.Parallel()
	page, _ := signet.Run(t, clitest.ExitOK, "audit", "reconcile", "--help")

	clitest.WantContains(t, page, "--records FILE ", "--temp-dir DIR ", "--margin DURATION ", "-o, --output FORMAT ", "--all  ")
}
