package auditcmd

import (
	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
)

// foldsProgress reports whether to leave out the lines on stderr that only narrate a run. Only a
// command that can show them again with --all does so.
func foldsProgress(cmd *cobra.Command) bool {
	all, err := cmd.Flags().GetBool("all")
	return err == nil && !all && cli.OnTerminal(cmd.OutOrStdout()) && cli.OnTerminal(cmd.ErrOrStderr())
}
