package setupcmd

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"signet/admin/setup"
	"signet/admin/vaultinit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/finding"
	"signet/internal/redisstate"
	"signet/server/connect"
	"signet/vaultkeys/transit"
)

// prepareVault does what `signet vault init` does, and writes Signet's credentials where the
// configuration looks for them. It keeps credentials that are there already and still work. A user who
// answered questions is asked to confirm the plan.
func (o *initOptions) prepareVault(cmd *cobra.Command, cfg *config.Config, newFiles setup.Files) error {
	ctx := cmd.Context()
	v := vaultinit.Config{
		DryRun: o.dryRun,
		Brief:  true,            // no advice on what to do next: printNextSteps gives it
		Fresh:  newFiles != nil, // the configuration is new: its keys should not be in Vault yet
		Host:   hostName(),
		Confirm: func() error {
			plan := cli.PlanOptions{Yes: o.answers == nil}
			return plan.Confirm(ctx, o.answers, cmd.ErrOrStderr(), "Do this in Vault?", "yes")
		},
	}
	if needsCredentials(cmd, cfg.Vault, cfg.Vault.Auth, cfg.Name.Issuer()) {
		v.CredentialsDir = filepath.Dir(cfg.Vault.Auth.SecretID.File)
	}
	if cfg.Keeper != nil && needsCredentials(cmd, cfg.Vault, cfg.Keeper.Auth, cfg.Name.Keeper()) {
		v.KeeperCredentialsDir = filepath.Dir(cfg.Keeper.Auth.SecretID.File)
	}
	if err := (workloadFlags{}).apply(&v, cfg); err != nil {
		return err
	}
	vault := cfg.Vault
	if o.dryRun {
		// The new signet.yaml may name a copy of this file, and a preview writes no copy.
		vault.CACert = cmp.Or(os.Getenv("VAULT_CACERT"), vault.CACert)
	}
	return vaultInit(cli.AsOperatorAt(cmd, cfg, vault), v, 0)
}

// needsCredentials logs in as the configuration says, to see whether the login needs a new role id and secret id.
// policy is the policy in Vault that the login must have.
func needsCredentials(cmd *cobra.Command, v config.Vault, auth config.Auth, policy string) bool {
	var login vaultinit.Login
	connect.SetLogin(&login, auth)
	open, end := cli.OwnLogins(cmd, v)
	defer end()
	return login.NeedsCredentials(cmd.Context(), policy, func() (transit.ReadWriter, error) { return open(auth) })
}

// checkResult checks Vault as `signet vault check` does, and then Redis. It prints the findings,
// and returns ErrFound if one of them keeps Signet from working.
func (o *initOptions) checkResult(cmd *cobra.Command, cfg *config.Config) error {
	cmd.Println()
	// Vault was changed a moment ago, and a standby node may not have the changes yet. justPrepared makes
	// the check ask again for things that are missing.
	report, err := askVault(cli.AsOperatorAt(cmd, cfg, cfg.Vault), justPrepared(true))
	if err != nil {
		return err
	}
	report.Findings = append(report.Findings, redisFindings(cmd.Context(), cfg)...)
	if err := printFindings(cmd, report, cli.FormatTable); err != nil {
		return err
	}
	if slices.ContainsFunc(report.Findings, func(f finding.Finding) bool { return f.Severity == finding.Fail }) {
		return cli.ErrFound
	}
	return nil
}

// redisFindings returns what endangers the sessions in Redis, or that Redis does not answer.
func redisFindings(ctx context.Context, cfg *config.Config) []finding.Finding {
	client, err := connect.Redis(cfg.Redis, slog.New(slog.DiscardHandler))
	if err != nil {
		return []finding.Finding{{Severity: finding.Unknown, Where: "redis", Problem: err.Error(), Remedy: "mend the section redis of " + cfg.Path()}}
	}
	defer client.Close() //nolint:errcheck // nothing was written
	return redisstate.CheckServer(ctx, client, connect.RedisCheck(cfg))
}
