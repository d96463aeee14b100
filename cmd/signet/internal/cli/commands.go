package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// helpSections groups the commands in the top-level help by task. Cobra lists all other
// commands last.
var helpSections = []struct {
	title    string
	commands []string
}{
	{"Set up:", []string{"init", "vault"}},
	{"Run the service:", []string{"serve", "keeper", "health"}},
	{"Manage clients and get tokens:", []string{"client", "token"}},
	{"Operate and audit:", []string{"keys", "sessions", "audit"}},
}

// groupCommands assigns each of root's subcommands to its section in helpSections.
func groupCommands(root *cobra.Command) {
	for _, section := range helpSections {
		for _, cmd := range root.Commands() {
			if !slices.Contains(section.commands, cmd.Name()) {
				continue
			}
			cmd.GroupID = section.title
			if !root.ContainsGroup(cmd.GroupID) {
				root.AddGroup(&cobra.Group{ID: cmd.GroupID, Title: section.title})
			}
		}
	}
}

// rejectUnknownCommand validates the arguments of a command group. A group receives arguments
// only if the first one is not a known subcommand.
func rejectUnknownCommand(group *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := ""
	if names := nearestCommands(group, args[0]); len(names) > 0 {
		hint = " (did you mean " + strings.Join(names, " or ") + "?)"
	}
	return Usagef("unknown command %q%s; see %s --help", args[0], hint, group.CommandPath())
}

// nearestCommands returns the subcommands whose names start with the mistyped name or are
// closest to it, up to an edit distance of two.
func nearestCommands(group *cobra.Command, typo string) (names []string) {
	const maxEdits = 2
	for edits := 1; edits <= maxEdits && len(names) == 0 && typo != ""; edits++ {
		group.SuggestionsMinimumDistance = edits
		names = group.SuggestionsFor(typo)
	}
	return names
}

// flagError turns a flag parsing error into a usage error. If the command itself was mistyped,
// flagError reports that instead, because the typo makes all of the intended command's flags
// unknown.
func flagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		return rejectUnknownCommand(cmd, args)
	}
	return Usagef("%w; see %s --help", err, cmd.CommandPath())
}
