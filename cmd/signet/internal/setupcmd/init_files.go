package setupcmd

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"signet/admin/setup"
	"signet/cmd/signet/internal/cli"
	"signet/config"
)

// writeConfiguration writes newFiles, if any, and creates the directories for credentials and
// issuance records.
func (o *initOptions) writeConfiguration(cmd *cobra.Command, cfg *config.Config, newFiles setup.Files) error {
	if newFiles == nil {
		cli.PrintStatus(cmd, "present", "configuration", cfg.Path())
		if err := o.createCredentialsDirs(cfg, nil); err != nil {
			return err
		}
		return cli.OutputError(cmd.OutOrStdout())
	}

	if err := os.MkdirAll(o.Dir, 0o750); err != nil {
		return fmt.Errorf("creating the configuration directory: %w", err)
	}
	if err := setup.CreateRecordsDir(o.Dir); err != nil {
		return fmt.Errorf("creating the directory for issuance records: %w", err)
	}
	if err := o.createCredentialsDirs(cfg, newFiles); err != nil { // before newFiles, which may hold the Redis password
		return err
	}

	if err := newFiles.Write(o.Dir); err != nil {
		return fmt.Errorf("writing the configuration: %w", err)
	}
	cli.PrintStatus(cmd, "written", "configuration", cfg.Path())
	printListeners(cmd, cfg)
	return cli.OutputError(cmd.OutOrStdout())
}

// createCredentialsDirs creates the directories for the missing SecretID files, and for the
// credentials in newFiles.
func (o *initOptions) createCredentialsDirs(cfg *config.Config, newFiles setup.Files) error {
	logins := []config.Auth{cfg.Vault.Auth}
	if cfg.Keeper != nil {
		logins = append(logins, cfg.Keeper.Auth)
	}
	var files []string
	for _, auth := range logins {
		if file := auth.SecretID.File; file != "" && cli.IsMissing(file) {
			files = append(files, file)
		}
	}
	for name := range newFiles {
		if filepath.Dir(name) == "credentials" {
			files = append(files, filepath.Join(o.Dir, name))
		}
	}

	for _, file := range files {
		if err := setup.CreateCredentialsDir(filepath.Dir(file), filepath.Base(file)); err != nil {
			return fmt.Errorf("creating the credentials directory: %w", err)
		}
	}
	return nil
}

// removeConfiguration removes newFiles after the Vault setup has failed. Otherwise the next
// run would keep this signet.yaml and reject any corrected flags.
func (o *initOptions) removeConfiguration(cmd *cobra.Command, path string, newFiles setup.Files) error {
	if newFiles == nil {
		return nil
	}
	for name := range newFiles {
		if err := os.Remove(filepath.Join(o.Dir, name)); err != nil {
			return err
		}
	}
	cli.PrintStatus(cmd, "removed", "configuration", path+", because setup did not finish")
	return nil
}

// writeFirstClient creates the clients file with one client. It returns the client's secret,
// or "" if the file already exists.
func (o *initOptions) writeFirstClient(cmd *cobra.Command, cfg *config.Config) (secret string, err error) {
	file := cfg.Clients.File
	if cli.Exists(file) {
		if _, err := cli.ReadClients(cfg); err != nil {
			return "", cli.MarkViolations(err)
		}
		cli.PrintStatus(cmd, "present", "clients", file)
		return "", nil
	}

	secret, err = setup.WriteClients(file, setup.FirstClient(o.client, o.audience))
	if err != nil {
		return "", err
	}
	cli.PrintStatus(cmd, "written", "clients", file)
	return secret, cli.OutputError(cmd.OutOrStdout())
}
