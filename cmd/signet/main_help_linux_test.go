package main

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

// unbreakable matches a row that holds only one word or one quoted command.
var unbreakable = regexp.MustCompile("^ *(\\S+|[\"`](signet|vault) [^\"`]*[\"`]\\S*)$")

// isCommand reports whether row is a command that cmd's help sets on a line of its own.
func isCommand(cmd *cobra.Command, row string) bool {
	row = strings.TrimSpace(row)
	if strings.Contains(cmd.Example, row) {
		return !strings.HasPrefix(row, "#")
	}
	return strings.Contains(cmd.Long, "\n  "+row+"\n\n") || strings.Contains(cmd.Long, "\t"+row+"\n")
}

// From 80 columns on, everything must fit. Below that, commands stay whole so that they can be
// pasted.
func TestHelpFitsTerminal(t *testing.T) {
	t.Parallel()
	forEachHelpPage(t, func(t *testing.T, cmd *cobra.Command, args []string) {
		for columns, limit := range map[uint16]int{40: 40, 60: 60, 80: 80, 200: 100} {
			page := signet.RunOnTerminal(t, columns, "", clitest.ExitOK, args...)

			for row := range strings.SplitSeq(page, "\n") {
				width := utf8.RuneCountInString(row) + 7*strings.Count(row, "\t")
				excused := columns < 80 && (isCommand(cmd, row) || unbreakable.MatchString(row))
				if width > limit && !excused {
					t.Errorf("at %d columns, a row takes %d: %q", columns, width, row)
				}
			}
		}
	})
}

func TestNarrowHelpKeepsWordsAndExamples(t *testing.T) {
	t.Parallel()
	comment := regexp.MustCompile(`(?m)^  # .*\n`)
	words := func(page string) []string { return strings.Fields(strings.ReplaceAll(page, "  # ", "")) }

	forEachHelpPage(t, func(t *testing.T, cmd *cobra.Command, args []string) {
		piped, _ := signet.Run(t, clitest.ExitOK, args...)
		narrow := signet.RunOnTerminal(t, 30, "", clitest.ExitOK, args...)

		expect.Equal(t, "words", words(narrow), words(piped))
		clitest.WantContains(t, comment.ReplaceAllString(narrow, ""), comment.ReplaceAllString(cmd.Example, ""))
	})
}
