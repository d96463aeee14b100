package setupcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/secretid"
	"signet/audit"
	"signet/cmd/signet/internal/cli"
)

// wrapTTL is how long the token is valid that shows another host its secret id.
const wrapTTL = 72 * time.Hour

func newSecretIDNewCommand() *cobra.Command {
	var f secretIDFlags
	var host string
	cmd := &cobra.Command{
		Use:         "new",
		Annotations: cli.Mutating,
		Short:       "Make a secret id, and write it where the configuration looks for it",
		Long: `Make a secret id for this host, and write it into the file that the configuration
names. The file keeps its owner and mode. Signet logs in with the new secret id
within a day, or at once if Vault refuses the old one. That stays valid, because
another host may share it. The command that revokes it is printed.

With --for, the secret id is for another host. The command then prints a token,
which can be exchanged for the secret id once, within three days. The other host
does that by signet vault secret-id unwrap. Both can be done in one line:

  signet vault secret-id new --for app2 | ssh app2 sudo signet vault secret-id unwrap --config FILE

Vault keeps the host's name with the secret id. If secret_id_ttl of the role is set,
Vault also keeps the time when the secret id ends. Replicas raise the alarm
secret_id_ends a week before that time.`,
		Example: `  signet vault secret-id new --config /etc/signet/signet.yaml
  signet vault secret-id new --config /etc/signet/signet.yaml --keeper
  signet vault secret-id new --config /etc/signet/signet.yaml --for app2`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("for") && host == "" {
				return cli.Usagef("--for says nothing: name the host, or leave it away for this one")
			}
			cli.IgnoreBrokenPipe()
			r, err := f.connect(cmd)
			if err != nil {
				return err
			}
			if host == "" {
				err = r.renew(cmd)
			} else {
				err = r.wrap(cmd, host)
			}
			err = r.login.Hint(err)
			r.login.Record(audit.Record{}, err)
			return err
		},
	}
	f.add(cmd)
	cmd.Flags().StringVar(&host, "for", "", "the other host that it is for: print a token that shows it once")
	return cmd
}

// owner returns the metadata to record with a SecretID for host.
func (r *appRole) owner(host string) secretid.Owner {
	return secretid.Owner{Host: host, Issuer: r.cfg.Issuer}
}

// renew makes a new secret id for this host, and writes it into its file.
func (r *appRole) renew(cmd *cobra.Command) error {
	ctx := cmd.Context()
	file, err := r.file()
	if err != nil {
		return err
	}
	before, err := r.ownAccessor(ctx) // of the secret id that this host has used so far; "" = none
	if err != nil {
		return err
	}
	made, err := secretid.Create(ctx, r.login.Conn, r.path, r.owner(hostName()))
	if err != nil {
		return fmt.Errorf("making a secret id: %w", err)
	}
	err = r.write(cmd, file, func() (string, error) { return made.ID, nil })
	if err != nil {
		return r.destroyAfter(ctx, err, made.Accessor)
	}
	cli.PrintDone(cmd, "written", "credential", file)
	cmd.Println("\nSignet logs in with it within a day, or at once if Vault refuses the old one.")
	if before != "" {
		cmd.Printf("The one before stays valid. Once no other host uses it:\n\n  %s --accessor %s\n", r.command("revoke"), before)
	}
	return nil
}

// wrap makes a secret id for another host, and prints a token that shows it once.
func (r *appRole) wrap(cmd *cobra.Command, host string) error {
	ctx := cmd.Context()
	made, err := secretid.Create(ctx, r.login.Conn, r.path, r.owner(host))
	if err != nil {
		return fmt.Errorf("making a secret id: %w", err)
	}
	token, err := r.login.Conn.Wrap(ctx, map[string]string{"secret_id": made.ID, "secret_id_accessor": made.Accessor}, wrapTTL)
	if err != nil {
		return r.destroyAfter(ctx, fmt.Errorf("wrapping the secret id: %w", err), made.Accessor)
	}
	cmd.PrintErrf("This token shows the secret id of %s once, within three days. There, `signet vault secret-id unwrap --config FILE` takes it from standard input.\n", host)
	if _, err := fmt.Fprintln(cmd.OutOrStdout(), token); err != nil {
		return r.destroyAfter(ctx, fmt.Errorf("printing the token: %w", err), made.Accessor)
	}
	return nil
}

// destroyAfter revokes a new secret id after a failure, so that no secret id stays valid that no
// host uses. It returns the error of the failure. If Vault does not revoke the secret id, the error
// also has its accessor, by which the user can revoke it.
func (r *appRole) destroyAfter(ctx context.Context, failure error, accessor string) error {
	if err := secretid.Destroy(ctx, r.login.Conn, r.path, accessor); err != nil {
		return fmt.Errorf("%w; the new secret id, with the accessor %s, is still valid: %w", failure, accessor, err)
	}
	return failure
}
