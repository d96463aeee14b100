package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"
)

// Version returns the version of the program that cmd belongs to.
func Version(cmd *cobra.Command) string { return cmd.Root().Version }

func newVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  signet version",
		Run:     func(cmd *cobra.Command, _ []string) { cmd.Print(versionLine(Version(cmd))) },
	}
}

func versionLine(version string) string {
	return fmt.Sprintf("signet %s (%s, %s/%s)\n", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
