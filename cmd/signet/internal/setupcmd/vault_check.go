package setupcmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/vaultcheck"
	"signet/admin/vaultinit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/finding"
	"signet/internal/strictyaml"
	"signet/server/connect"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

func newVaultCheckCommand() *cobra.Command {
	var path string
	var format cli.Format
	cmd := &cobra.Command{
		Use:   "check --config FILE",
		Short: "Prove that Vault is set up as Signet needs it, and name a remedy where it is not",
		Long: `Prove that Vault is set up as Signet needs it: keys that fit and cannot leave Vault,
an issuer that can sign with a pinned version and do nothing else, a keeper that can
rotate and not sign, clocks that agree, and an audit log that is on and holds no
secret.

The command logs in as the issuer and as the keeper, in the way that the
configuration says. If it does no harm to try a right, it tries it: it signs a text
that is no token, for example. For all other rights it asks sys/capabilities-self.
Nothing is changed.

It prints one line for each finding, with its remedy:

  fail     a promise of docs/vault.md does not hold
  warn     the promises hold, but something else is wrong
  unknown  something could not be checked

Exit code 3 if there is any finding, also one about the configuration. 0 if there is
none: everything was checked and is right. 1 if Vault cannot be asked.

Only an operator can list Vault's audit devices. For that the command uses your own
Vault token (VAULT_TOKEN or ~/.vault-token), at VAULT_ADDR if that is set. Without a
token, the audit devices are reported as "unknown". For a pipeline, a token with the
policy signet-auditor is enough.`,
		Example: `  signet vault check --config signet.yaml
  signet vault check --config signet.yaml -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			report, checkErr := vaultCheck(cmd, path)
			// A check that fails midway may have findings already. They are printed before the error.
			// Without findings nothing is printed, because "0 checks passed" would look like a result.
			if checkErr == nil || len(report.Findings) > 0 {
				if err := printFindings(cmd, report, format); err != nil {
					return err
				}
			}
			if checkErr != nil {
				return checkErr
			}
			if len(report.Findings) > 0 {
				return cli.ErrFound
			}
			return nil
		},
	}
	cli.AddConfigFlag(cmd.Flags(), &path)
	format.AddFlags(cmd)
	return cmd
}

// vaultCheck checks the configuration, then the files that it names, and then Vault. Each is
// only checked if those before it are in order.
func vaultCheck(cmd *cobra.Command, path string) (vaultcheck.Report, error) {
	cfg, err := config.Load(path)
	if err != nil {
		return reportViolations(err, "with this configuration Vault was not asked", "mend it and check again")
	}
	if err := cfg.CheckFiles(); err != nil {
		return reportViolations(err, "without these files Vault was not asked", "provide them and check again")
	}
	login := cli.AsOperator(cmd, cfg)
	login.NoteElsewhere()
	report, err := askVault(login, justPrepared(false))
	for _, note := range report.Notes {
		cmd.PrintErrln("note: " + note)
	}
	return report, err
}

// reportViolations returns a report with the violations in err as findings, because a mistake in the
// configuration is a finding, and no failure of the command. It adds a finding which says that Vault
// was not checked. problem and remedy are the texts of that finding.
//
// If err has no violations, such as the error for a file that cannot be read, reportViolations
// returns err itself.
func reportViolations(err error, problem, remedy string) (vaultcheck.Report, error) {
	bad, ok := errors.AsType[*strictyaml.Error](err)
	if !ok {
		return vaultcheck.Report{}, err
	}
	vaultNotAsked := finding.Finding{Severity: finding.Unknown, Where: "vault", Problem: problem, Remedy: remedy}
	return vaultcheck.Report{Findings: append(bad.Findings(), vaultNotAsked)}, nil
}

// justPrepared says whether this process has prepared Vault for Signet a moment ago. A standby node of
// Vault gets changes a little later than the active node, and may not have the new keys yet. So the
// check then asks several times for a thing that is missing.
type justPrepared bool

// askVault checks Vault with the logins of the configuration, and revokes their tokens afterwards. If
// there is an operator's own token, it also checks what only an operator may read. The report has notes about
// Vault's version, and about Vault's user lockout, which should be off for AppRoles.
func askVault(login *cli.OperatorLogin, mayLag justPrepared) (report vaultcheck.Report, err error) {
	ctx, cfg := login.Cmd.Context(), login.Config
	open, end := cli.OwnLogins(login.Cmd, cfg.Vault)
	defer end()
	check := connect.VaultCheck(cfg)
	check.ConnectIssuer = func() (transit.ReadWriter, error) { return open(cfg.Vault.Auth) }
	issuer, err := open(cfg.Vault.Auth)
	if err != nil {
		return report, err
	}
	check.Issuer = issuer
	if mayLag {
		check.Issuer = vaultinit.NewReadAfterWriteClient(issuer)
	}
	var keeper *vaultapi.Conn
	if cfg.Keeper != nil {
		check.ConnectKeeper = func() (transit.ReadWriter, error) { return open(cfg.Keeper.Auth) }
		keeper, err = open(cfg.Keeper.Auth)
		if err != nil {
			return report, err
		}
		check.Keeper = keeper
	}
	conn, err := login.Open(cli.CheckTimeout)
	switch {
	case err == nil:
		check.Operator = conn
	case errors.Is(err, cli.ErrNoOperatorToken): // check.Operator stays nil, and the report says what was not checked
	default:
		return report, err
	}

	report, err = vaultcheck.Run(ctx, check)
	if ctx.Err() != nil {
		return report, fmt.Errorf("interrupted: %w", ctx.Err())
	}
	if err != nil {
		return report, fmt.Errorf("vault cannot be asked (vault.address is %s; your own token is used at VAULT_ADDR, if that is set): %w", cfg.Vault.Address, err)
	}
	now := time.Now()
	report.Notes = append(report.Notes, endingSecretID("vault.auth", "signet vault secret-id new", issuer.SecretIDExpiry(), now)...)
	if keeper != nil {
		report.Notes = append(report.Notes, endingSecretID("keeper.vault.auth", "signet vault secret-id new --keeper", keeper.SecretIDExpiry(), now)...)
	}
	if health, err := check.Issuer.Read(ctx, "sys/health", nil); err == nil {
		report.Notes = append(report.Notes, "the server's version is "+health.Version+"; Signet was tested with Vault 1.21.2 and OpenBao 2.6.2")
	}
	if check.Operator != nil {
		if advice := check.Setup.Issuer.LockoutAdvice(ctx, check.Operator); advice != "" {
			report.Notes = append(report.Notes, advice)
		}
	}
	return report, nil
}

// endingSecretID returns a note if the secret id of a login ends soon. It is no finding, because some roles only make
// secret ids for a few days. setting is where the configuration has the login, and command makes a new secret id. ends
// is zero if the secret id does not end.
func endingSecretID(setting, command string, ends, now time.Time) (notes []string) {
	if !vaultapi.SecretIDExpiresSoon(ends, now) {
		return nil
	}
	return []string{"the secret id of " + setting + " ends at " + cli.UTC(ends) + " UTC: run `" + command + "` before"}
}

func printFindings(cmd *cobra.Command, report vaultcheck.Report, format cli.Format) error {
	if format == cli.FormatJSON {
		if report.Findings == nil {
			report.Findings = []finding.Finding{} // an empty list in JSON, and not null
		}
		return cli.EncodeJSON(cmd.OutOrStdout(), report)
	}
	for _, f := range report.Findings {
		cmd.Println(f)
	}
	last := cli.Plural(report.Passed, "check") + " passed"
	if n := len(report.Findings); n > 0 {
		last += ", " + cli.Plural(n, "finding")
	}
	cmd.Println(last)
	return nil
}
