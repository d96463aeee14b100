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
	// LocalConfig is the default for --config.
	LocalConfig = "signet.yaml"
	// InstalledConfig is where the OS packages keep the configuration.
	InstalledConfig = "/etc/signet/signet.yaml"

	// ConfigHelp is the usage text of --config.
	ConfigHelp = "configuration file; if the default is missing, uses " + InstalledConfig
)

// AddConfigFlag adds --config.
func AddConfigFlag(flags *pflag.FlagSet, path *string) {
	flags.StringVar(path, "config", LocalConfig, ConfigHelp)
}

// AddSitesFlag adds a --config flag that can be repeated, once per site.
func AddSitesFlag(cmd *cobra.Command, sites *[]string) {
	cmd.Flags().StringArrayVar(sites, "config", []string{LocalConfig}, ConfigHelp+"; repeat for each site")
	cmd.Flags().Lookup("config").DefValue = `"` + LocalConfig + `"` // keep --help from showing a list in brackets
}

// Mutating is the annotation for commands that change a deployment. Such commands tell the user
// when they fall back to [InstalledConfig].
var Mutating = map[string]string{"mutating": "yes"}

// findConfig applies [defaultConfig] unless --config was given. Long-running services are
// exempt: without their configuration they must exit rather than run as another deployment.
func findConfig(cmd *cobra.Command) error {
	flag := cmd.Flags().Lookup("config")
	if flag == nil || flag.Changed || runsService(cmd) || defaultConfig() == LocalConfig {
		return nil
	}
	if cmd.Annotations["mutating"] != "" {
		cmd.PrintErrf("note: no %s in the current directory; using %s\n", LocalConfig, InstalledConfig)
	}
	return flag.Value.Set(InstalledConfig)
}

// defaultConfig returns InstalledConfig if only that file exists, and LocalConfig otherwise.
// An unreadable InstalledConfig counts as existing, so that the command reports the error.
func defaultConfig() string {
	if IsMissing(LocalConfig) && !IsMissing(InstalledConfig) {
		return InstalledConfig
	}
	return LocalConfig
}

// IsMissing reports whether nothing exists at path. A dangling symlink does not count as
// missing, because whoever created it intended that target and not a fallback.
func IsMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func runsService(cmd *cobra.Command) bool {
	switch cmd.Name() {
	case "keeper":
		return true
	case "serve":
		check, _ := cmd.Flags().GetBool("check") // cannot fail: NewServe defines the flag
		return !check
	}
	return false
}

// ForEachSite calls the given function with each site's configuration path and joins the errors.
// It continues after a failure, because a site may be unreachable in an emergency.
func ForEachSite(configs []string, do func(path string) error) error {
	var errs []error
	for _, path := range configs {
		if err := do(path); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", path, err))
		}
	}
	return errors.Join(errs...)
}
