package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	// LocalConfig is the default of --config.
	LocalConfig = "signet.yaml"
	// InstalledConfig is the configuration of the service that a package installs.
	InstalledConfig = "/etc/signet/signet.yaml"

	ConfigHelp = "Signet's configuration file; if there is none here, " + InstalledConfig
)

// AddConfigFlag adds the flag --config.
func AddConfigFlag(flags *pflag.FlagSet, path *string) {
	flags.StringVar(path, "config", LocalConfig, ConfigHelp)
}

// AddSitesFlag adds the flag --config, which may be repeated to name the configurations of several
// sites.
func AddSitesFlag(cmd *cobra.Command, sites *[]string) {
	cmd.Flags().StringArrayVar(sites, "config", []string{LocalConfig}, ConfigHelp+"; may repeat, for each site")
	cmd.Flags().Lookup("config").DefValue = `"` + LocalConfig + `"` // without it --help shows a list in brackets, unlike the other commands
}

// Mutating are the annotations of a command that changes something, and reads a configuration.
// Its user must know which deployment it is about.
var Mutating = map[string]string{"changes something": "yes"}

// findConfig sets the flag --config to the result of defaultConfig, if the user has not given the flag.
//
// It does nothing for `signet serve` and `signet keeper`: a service without its configuration must end, and
// not work as another deployment.
func findConfig(cmd *cobra.Command) error {
	flag := cmd.Flags().Lookup("config")
	if flag == nil || flag.Changed || runsService(cmd) || defaultConfig() == LocalConfig {
		return nil
	}
	if cmd.Annotations["changes something"] != "" {
		cmd.PrintErrf("note: there is no %s here, so this is about %s\n", LocalConfig, InstalledConfig)
	}
	return flag.Value.Set(InstalledConfig)
}

// defaultConfig returns InstalledConfig if there is no LocalConfig, and otherwise LocalConfig. If this user
// may not read InstalledConfig, the command's error says so.
func defaultConfig() string {
	if IsMissing(LocalConfig) && !IsMissing(InstalledConfig) {
		return InstalledConfig
	}
	return LocalConfig
}

// IsMissing reports whether there is nothing at the path. A symbolic link that leads nowhere is something: its
// owner means the file that it should lead to, and no other.
func IsMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func runsService(cmd *cobra.Command) bool {
	switch cmd.Name() {
	case "keeper":
		return true
	case "serve":
		check, _ := cmd.Flags().GetBool("check") // it cannot fail: NewServe adds the flag
		return !check
	}
	return false
}

// ForEachSite calls do with the path of each site's configuration. If do fails for one site,
// ForEachSite still calls it for the others, because in an emergency a site may be unreachable. It
// returns all errors together.
func ForEachSite(configs []string, do func(path string) error) error {
	var failed []error
	for _, path := range configs {
		if err := do(path); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", path, err))
		}
	}
	return errors.Join(failed...)
}
