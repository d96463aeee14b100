package auditcmd

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
)

// foldsProgress reports whether to leave out the lines on stderr that only narrate a run. Only a
// command that can show them again with --all does so.
func foldsProgress(cmd *cobra.Command) bool {
	all, err := cmd.Flags().GetBool("all")
	return err == nil && !all && cli.OnTerminal(cmd.OutOrStdout()) && cli.OnTerminal(cmd.ErrOrStderr())
}

// joinNotices returns one notice for two that have the same remedy, which follows the first
// semicolon. No word of either is lost.
func joinNotices(a, b string) (joined string, ok bool) {
	problem, remedy, hasRemedy := strings.Cut(a, "; ")
	_, otherRemedy, _ := strings.Cut(b, "; ")
	return problem + ", and " + b, hasRemedy && remedy == otherRemedy
}

var (
	ownRolePattern     = regexp.MustCompile(`^the \w+ \((\S+)\) of (\S+)`)
	manualTokenPattern = regexp.MustCompile(`^a token made by hand`)
)

// clarifyIdentity rewords the identity at the start of text for a new reader. The identity's own
// name cannot change, because JSON and stored results hold it.
func clarifyIdentity(text string) string {
	text = ownRolePattern.ReplaceAllString(text, "$1 (SecretID for $2)")
	return manualTokenPattern.ReplaceAllString(text, "a manually created Vault token")
}
