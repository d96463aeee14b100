package cli

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"signet/clients"
	"signet/config"
	"signet/server/connect"
)

// Complete registers fixed shell completions for a flag.
func Complete(cmd *cobra.Command, flag string, values ...string) {
	registerCompletion(cmd, flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}

// completeFlags registers completions for the flags of cmd that have none. By default, a shell
// offers file names, which suit only some flags.
func completeFlags(cmd *cobra.Command) {
	configured := cmd.Flags().Lookup("config") != nil
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		_, registered := cmd.GetFlagCompletionFunc(f.Name)
		switch value := valueName(f); {
		case registered, !takesValue(f), slices.Contains(fileValues, value):
		case value == "DIR":
			registerCompletion(cmd, f.Name, cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs))
		case f.Name == "ring":
			registerCompletion(cmd, f.Name, completeRings)
		case f.Name == "client" && configured:
			registerCompletion(cmd, f.Name, completeClients)
		default:
			registerCompletion(cmd, f.Name, cobra.NoFileCompletions)
		}
	})
}

// fileValues lists the value names that can stand for a file. With the cert auth method,
// --bound-to WHO takes a PEM file.
var fileValues = []string{"FILE", "FILES", "PATH", "WHO"}

// CompleteClientID completes the ID of an existing client as the argument of cmd, and for --id
// if cmd has that flag.
func CompleteClientID(cmd *cobra.Command) {
	cmd.ValidArgsFunction = completeClients
	if cmd.Flags().Lookup("id") != nil {
		registerCompletion(cmd, "id", completeClients)
	}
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

// completeClients completes the IDs in --file, or else in the configured clients files. It needs
// no secret or server, and offers nothing once an argument has named a client.
func completeClients(cmd *cobra.Command, args []string, _ string) (ids []string, _ cobra.ShellCompDirective) {
	var c clients.Config
	if cfg, err := config.LoadForCheck(completionConfigPath(cmd)); err == nil {
		c = connect.ClientsConfig(cfg)
	}
	if cmd.Flags().Changed("file") {
		c.Path = cmd.Flag("file").Value.String()
	}
	if c.Path == "" || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}

	for _, entry := range clients.Draft(c, "", "").List() {
		ids = append(ids, entry.Client.ID)
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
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
