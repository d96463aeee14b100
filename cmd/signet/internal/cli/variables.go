package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"signet/internal/envvar"
)

// withoutOperatorLogin lists the commands and groups that never read the Vault CLI's variables.
var withoutOperatorLogin = []string{"serve", "keeper", "health", "client", "token", "keys publish", "sessions list", "version"}

// checkVariables returns a usage error if the environment leaves it unclear which Vault server
// or token cmd should use.
func checkVariables(cmd *cobra.Command) error {
	isCommand := func(name string) bool { return strings.HasPrefix(cmd.CommandPath()+" ", "signet "+name+" ") }
	if err := envvar.CheckConflicts(); err != nil && !slices.ContainsFunc(withoutOperatorLogin, isCommand) {
		return Usagef("%w", err)
	}
	return nil
}
