package setupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/vaultinit"
	"signet/audit"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/regularfile"
	"signet/internal/strictyaml"
	"signet/server/connect"
	"signet/vaultkeys/vaultapi"
)

// NewVault returns the command `signet vault`.
func NewVault() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "vault",
		Short:   "Prepare Vault for Signet, and check it",
		Example: "  signet vault init --config signet.yaml\n  signet vault check --config signet.yaml",
	}
	cmd.AddCommand(newVaultInitCommand(), newVaultCheckCommand(), newSecretIDCommand())
	return cmd
}

func newVaultInitCommand() *cobra.Command {
	var path string
	var wait time.Duration
	var o vaultinit.Config
	var workloads workloadFlags
	cmd := &cobra.Command{
		Use:         "init --config FILE",
		Annotations: cli.Mutating,
		Short:       "Make the transit keys, policies and roles that a configuration needs",
		Long: `Make what Signet needs in Vault:

  - the transit engine
  - a key for each ring and for each profile under jwts, and the key behind refresh tokens
  - the policies signet-issuer, signet-keeper and signet-auditor
  - the policy signet-key-operator for people who change keys, only where there is none
  - the roles of issuer and keeper

If the configuration has another name than signet, the policies, the roles and the
key behind refresh tokens begin with that name. The command may be run at any time:
what is right already stays as it is, no key version changes, and nothing is
deleted.

For each key under jwts, the public half is printed as PEM and JWK, for the server
that verifies the JWTs. A key with imported: true must be imported by you, and the
command for that is printed.

Before the command writes anything, it looks for problems that it cannot solve, and
reports them all at once: another engine at a mount's path, a key of another type, a
key that can leave Vault, or a key of another deployment.

If the configuration logs in by kubernetes, jwt or cert, the roles are for that auth
method, which an operator must have enabled and configured. For a new role,
--bound-to and --keeper-bound-to say who may log in. Otherwise the roles are
AppRoles.

With --dry-run, the command prints what is missing, and the lines that would change
in a policy. With --exit-code, too, it ends with exit code 3 if there is anything to
do, which is useful in a pipeline. The policy signet-key-operator does not count.
With --dry-run and without a Vault token, the command prints a script for people who
may write in Vault.

The command uses your own Vault token (VAULT_TOKEN or ~/.vault-token), which needs
the policy deploy/vault/operator.hcl. VAULT_ADDR, VAULT_NAMESPACE and VAULT_CACERT
take precedence over the address, namespace and CA in the configuration.`,
		Example: `  signet vault init --config signet.yaml --dry-run
  signet vault init --config signet.yaml --dry-run --exit-code
  signet vault init --config signet.yaml --credentials-dir /etc/signet/credentials
  signet vault init --config signet.yaml --dedicated-mount
  signet vault init --config signet.yaml --bound-to signet/signet
  signet vault init --config signet.yaml --wait 60s`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if wait < 0 {
				return cli.Usagef("--wait %s: give a time to wait, such as 60s", wait)
			}
			if o.FailIfIncomplete && !o.DryRun {
				return cli.Usagef("--exit-code is for --dry-run")
			}
			cfg, err := config.Load(path)
			if err != nil {
				return err
			}
			o.Host = hostName()
			if err := workloads.apply(&o, cfg); err != nil {
				return err
			}
			err = vaultInit(cli.AsOperator(cmd, cfg), o, wait)
			if errors.Is(err, vaultinit.ErrIncomplete) {
				return cli.ErrFound
			}
			return err
		},
	}
	flags := cmd.Flags()
	cli.AddConfigFlag(flags, &path)
	flags.BoolVar(&o.DryRun, "dry-run", false, "print what would be done, and what changes in the policies; change nothing")
	flags.BoolVar(&o.FailIfIncomplete, "exit-code", false, "with --dry-run: end with exit code 3 if there is something to do")
	flags.BoolVar(&o.NarrowPolicies, "narrow-policies", false, "let the policies lose paths that they have now, such as those of a removed ring")
	flags.BoolVar(&o.NewKeys, "new-keys", false, "the configuration names another transit engine than before: make new keys there, which ends all sessions")
	flags.BoolVar(&o.DedicatedMount, "dedicated-mount", false, "the transit engine is Signet's alone: let Vault's audit log show what is signed, its jti and the key version readably")
	flags.DurationVar(&wait, "wait", 0, "wait so long, such as 60s, until Vault is up and unsealed")
	flags.StringVar(&o.CredentialsDir, "credentials-dir", "", "write the issuer's role_id and a fresh secret_id here")
	flags.StringVar(&o.KeeperCredentialsDir, "keeper-credentials-dir", "", "write the keeper's here, for a host that serves no tokens")
	flags.StringVar(&workloads.issuer, "bound-to", "", "who may log in as the issuer: NAMESPACE/NAME of a service account (kubernetes), the subject (jwt), a PEM file (cert; default: the configuration's)")
	flags.StringVar(&workloads.keeper, "keeper-bound-to", "", "who may log in as the keeper, another one")
	flags.StringVar(&workloads.audience, "bound-audience", "", "the audience that their tokens must have (kubernetes, jwt)")
	return cmd
}

// workloadFlags are the flags that say which workloads may log in as issuer and as keeper. "" = not given.
type workloadFlags struct{ issuer, keeper, audience string }

// apply sets the workloads in o, the configuration of `signet vault init`.
func (f workloadFlags) apply(o *vaultinit.Config, cfg *config.Config) error {
	keeper := config.Auth{Method: cfg.Vault.Auth.Method} // without a section keeper, it logs in as the issuer does
	if cfg.Keeper != nil {
		keeper = cfg.Keeper.Auth
	}
	o.Issuer.Audience = f.audience
	o.Keeper.Audience = f.audience
	if err := setWorkload(&o.Issuer, f.issuer, &cfg.Vault.Auth); err != nil {
		return err
	}
	return setWorkload(&o.Keeper, f.keeper, &keeper)
}

// setWorkload sets the workload that may log in with a role. flag is the value of --bound-to or
// --keeper-bound-to, and a the login of the configuration.
//
// For a login by certificate, flag is the path of a file, and the certificate in it is the workload.
// Without the flag, the workload is the certificate that the configuration names, if this machine has that
// file. Only a new role gets it then: an existing role keeps its own.
func setWorkload(l *vaultinit.Login, flag string, a *config.Auth) error {
	if a.Method != config.AuthCert {
		l.Bound = flag
		return nil
	}
	l.BoundInferred = flag == ""
	text, err := regularfile.Read(cmp.Or(flag, a.Cert), strictyaml.MaxSize)
	if l.BoundInferred && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the client's certificate: %w", err)
	}
	l.Bound = string(text)
	return nil
}

// vaultInit does what `signet vault init` does. It leaves an audit record, also of a failure. A dry run prints
// what it would change. If there is no token, or if Vault refuses it or does not answer, a dry run prints
// commands for other people to run.
func vaultInit(login *cli.OperatorLogin, o vaultinit.Config, wait time.Duration) error {
	ctx := login.Cmd.Context()
	o.Out = login.Cmd.OutOrStdout()
	o = connect.VaultInitConfig(login.Config, o)
	_, _, err := cli.OperatorToken()
	needsAnswer := !o.DryRun || o.FailIfIncomplete // Complete is --exit-code
	if errors.Is(err, cli.ErrNoOperatorToken) && !needsAnswer {
		return vaultinit.Run(ctx, o) // without a connection, Run prints commands
	}
	login.NoteElsewhere()
	err = login.Hint(login.Connect(ctx, wait))
	if err == nil {
		withVault := o
		withVault.Conn = login.Conn
		err = login.Hint(vaultinit.Run(ctx, withVault))
		if !o.DryRun {
			login.Record(audit.Record{}, err)
		}
	}
	mayHelpOthers := errors.Is(err, vaultapi.ErrPermissionDenied) || errors.Is(err, vaultapi.ErrUnavailable)
	if o.DryRun && mayHelpOthers {
		return errors.Join(vaultinit.Run(ctx, o), fmt.Errorf("%w; the commands above are for people who may", err))
	}
	return err
}
