package setupcmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/envvar"
	"signet/internal/shellword"
)

// checkSettings returns an error if a flag contradicts the existing signet.yaml, which the command
// never changes.
func (o *initOptions) checkSettings(cmd *cobra.Command, cfg *config.Config) error {
	var different []string
	for _, s := range o.settings() {
		if cmd.Flags().Changed(s.flag) && !o.Agrees(cfg, s.flag) {
			different = append(different, "--"+s.flag)
		}
	}
	if len(different) > 0 {
		return cli.Usagef("%s already exists, and differs from %s; nothing was changed. For another deployment, use another --dir and --name. "+
			"To change this one, edit the file, or, if Signet is not yet in use, remove it and start over", cfg.Path(), strings.Join(different, ", "))
	}
	return nil
}

// checkSavedPassword is like checkSettings for REDIS_PASSWORD.
func checkSavedPassword(cfg *config.Config) error {
	password := envvar.RedisPassword.Get()
	if saved, err := cfg.Redis.Password.Read(); password != "" && (err != nil || saved != password) {
		return cli.Usagef("%s already exists, and does not have the password in REDIS_PASSWORD; nothing was changed: unset the variable, or set redis.password to that password", cfg.Path())
	}
	return nil
}

// checkFirstClient returns an error if the clients file exists, but lacks what --client and
// --audience ask for.
func (o *initOptions) checkFirstClient(cmd *cobra.Command, cfg *config.Config) error {
	hasID, hasAudience := cmd.Flags().Changed("client"), cmd.Flags().Changed("audience")
	if !cli.Exists(cfg.Clients.File) || (!hasID && !hasAudience) {
		return nil
	}
	registry, err := cli.ReadClients(cfg)
	if err != nil {
		return cli.MarkViolations(err)
	}

	for _, id := range registry.IDs() {
		client, ok := registry.Lookup(id)
		if ok && (!hasID || id == o.client) && (!hasAudience || slices.Contains(client.Audiences, o.audience)) {
			return nil
		}
	}
	return cli.Usagef("%s already exists, and has no client that matches --client and --audience; nothing was changed: to add one, run `signet client add ID --config %s --audience URL`",
		cfg.Clients.File, shellword.Quote(cfg.Path()))
}

// awaitsCredentials reports whether this host logs in with an AppRole SecretID that it does not have.
func awaitsCredentials(cfg *config.Config) bool {
	file := cfg.Vault.Auth.SecretID.File
	return file != "" && cli.IsMissing(file)
}
