package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"signet/config"
)

// Complete registers fixed shell completions for a flag.
func Complete(cmd *cobra.Command, flag string, values ...string) {
	registerCompletion(cmd, flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}

func registerCompletion(cmd *cobra.Command, flag string, values cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, values); err != nil {
		panic(err) // the flag is unknown or already has completions
	}
}

// completeRings completes the names of the configured key rings. It offers no completions
// if the configuration cannot be loaded.
func completeRings(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	cfg, err := config.Load(completionConfigPath(cmd))
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return cfg.RingNames(), cobra.ShellCompDirectiveNoFileComp
}

// completionConfigPath returns the path of the configuration file to use for shell
// completion. If --config was given several times, it returns the first path.
func completionConfigPath(cmd *cobra.Command) string {
	flag := cmd.Flags().Lookup("config")
	if flag == nil || !flag.Changed { // `signet client new` has no --config flag
		return defaultConfig()
	}
	if paths, ok := flag.Value.(pflag.SliceValue); ok {
		return paths.GetSlice()[0]
	}
	return flag.Value.String()
}
