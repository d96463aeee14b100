package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"signet/config"
)

// Complete registers fixed shell completions for a flag.
func Complete(cmd *cobra.Command, flag string, values ...string) {
	completeFunc(cmd, flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}

// completeFunc registers a shell completion function for a flag.
func completeFunc(cmd *cobra.Command, flag string, values cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, values); err != nil {
		panic(err) // the command does not have the flag, or offers values already
	}
}

// completeRings returns the rings of the configuration; none if it cannot be read.
func completeRings(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	cfg, err := config.Load(configToComplete(cmd))
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return cfg.RingNames(), cobra.ShellCompDirectiveNoFileComp
}

// configToComplete returns the configuration that the command line is about. If it names those of several
// sites, configToComplete returns the first.
func configToComplete(cmd *cobra.Command) string {
	flag := cmd.Flags().Lookup("config")
	if flag == nil || !flag.Changed { // `signet client new` has no such flag
		return defaultConfig()
	}
	if sites, ok := flag.Value.(pflag.SliceValue); ok {
		return sites.GetSlice()[0]
	}
	return flag.Value.String()
}
