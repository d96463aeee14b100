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

var ownRolePattern = regexp.MustCompile(`\b(?:the issuer|the keeper|an auditor) \((\S+)\) of (\S*[^\s,;:])`)

// clarifySenders rewords the Vault identities in text for a new reader. Every row that can name a
// sender goes through it, so that the output has one name for each. The names themselves cannot
// change, because JSON and stored results hold them.
func clarifySenders(text string) string {
	text = ownRolePattern.ReplaceAllString(text, "$1 (SecretID for $2)")
	return strings.ReplaceAll(text, "a token made by hand", "a manually created Vault token")
}
