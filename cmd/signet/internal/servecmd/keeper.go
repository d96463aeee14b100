package servecmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/server"
)

// NewKeeper returns the command `signet keeper`.
func NewKeeper() *cobra.Command {
	var path, ops, level string
	cmd := &cobra.Command{
		Use:   "keeper",
		Short: "Rotate and retire key versions, without serving tokens",
		Long: `Rotate and retire key versions. signet serve does that, too, if its configuration
has the section keeper. This command serves no tokens, so it can run on a host that
has no right to sign.

Each ring gets a new version when its newest version is rotation_period old. The
version before it signs until the new version is publish_delay old, and verifies
until its last token has expired. Any number of keepers may run, and any of them may
be killed at any time.

The keeper logs in to Vault as keeper.vault.auth says. signet vault init makes that
login, with --keeper-credentials-dir DIR. Vault, Redis, rings and times come from
the same configuration as those of the replicas. Probes and metrics are at
ops.address.`,
		Example: `  signet keeper --config signet.yaml
  signet keeper --config signet.yaml --ops-address 127.0.0.1:9091`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			logger, flush, err := newLogger(cmd.ErrOrStderr(), level)
			if err != nil {
				return err
			}
			defer flush()
			cfg, err := config.Load(path)
			if err != nil {
				return err
			}
			if cfg.Keeper == nil {
				return fmt.Errorf("%s: the configuration has no keeper section: "+
					"write `keeper: {vault: {auth: {method: approle, role_id: {file: PATH}, secret_id: {file: PATH}}}}` "+
					"with credentials of `signet vault init --keeper-credentials-dir DIR`", path)
			}
			if ops != "" {
				cfg.Ops.Address = ops
			}
			return server.Keep(cmd.Context(), cfg, cli.Version(cmd), logger)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&path, "config", cli.LocalConfig, "the configuration file")
	flags.StringVar(&ops, "ops-address", "", "host:port of probes and metrics, if not ops.address: where a replica runs on the same host")
	flags.StringVar(&level, "log-level", "info", "debug, info, warn or error")
	return cmd
}
