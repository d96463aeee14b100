package clientcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/internal/regularfile"
	"signet/internal/shellword"
)

func newSecretCommand() *cobra.Command {
	var file, id string
	var dropOld bool
	var plan cli.PlanOptions
	var format cli.Format
	cmd := &cobra.Command{
		Use:   "secret --file FILE --id ID",
		Short: "Rotate a client's secret",
		Long: `Generate an additional secret for a client. The secret is printed once, and its hash
is added to the clients file. Existing secrets stay valid, so no requests fail while
you roll out the new one.

Once the client uses the new secret, run the command again with --drop-old. This
removes every hash except the newest (the last in the list), reports when and from
where each secret was last used, and prints a line that you can use to restore the
removed hashes. Use --dry-run to preview the change.

On a terminal, --drop-old prompts for confirmation if an old secret was used in the
last day, or if one was used in the last 7 days and the newest was not. There is no
prompt if you pass --yes or -o json, if input or output is redirected, or if Redis is
unreachable.

The command edits only the client's list of secrets. Every replica picks up the change.`,
		Example: `  signet client secret --file clients.yaml --id orders
  signet client secret --file clients.yaml --id orders --drop-old --dry-run
  signet client secret --file clients.yaml --id orders --drop-old`,
		PersistentPreRunE: cli.CheckSelectors,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if plan.DryRun && !dropOld {
				return cli.Usagef("--dry-run requires --drop-old")
			}
			if cli.IsMissing(regularfile.FollowLinks(file)) {
				return fmt.Errorf("%s does not exist: pass the clients file with --file, or create a client with `signet client new`", file)
			}
			if dropOld {
				removal := secretRemoval{PlanOptions: plan, file: file, id: id, format: format}
				return removal.run(cmd)
			}
			return addSecret(cmd, file, id, format)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&file, "file", "", "clients file (required)")
	flags.StringVar(&id, "id", "", "client ID (required)")
	flags.BoolVar(&dropOld, "drop-old", false, "remove all but the newest secret instead of adding one")
	flags.BoolVar(&plan.DryRun, "dry-run", false, "with --drop-old, report when the old secrets were last used, but do not remove them")
	flags.BoolVarP(&plan.Yes, "yes", "y", false, "with --drop-old, do not prompt even if an old secret is still in use")
	format.AddFlags(cmd)
	cli.RequireFlags(cmd, "file", "id")
	return cmd
}

// addSecret adds a new secret's hash to the client's entry. It prints the secret only after the
// write has succeeded.
func addSecret(cmd *cobra.Command, file, id string, format cli.Format) error {
	secret, hash := clients.NewSecret()
	oldSecretCount := 0
	err := editClients(file, id, func(path, text string) (newText string, err error) {
		newText, oldSecretCount, err = clientsfile.AddSecret(path, text, id, hash)
		return newText, err
	})
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if format == cli.FormatJSON {
		err = cli.EncodeJSON(out, secretOutput{ID: id, Secret: secret, Hash: hash})
	} else {
		_, err = fmt.Fprintf(out, "Client secret (shown only once):\n\n  %s\n\nAdded its hash to %s.\n", secret, file)
	}
	if err != nil {
		return fmt.Errorf("updated %s with hash %s but could not print the secret; remove the hash from client %s and try again: %w", file, hash, id, err)
	}
	if oldSecretCount > 0 && format != cli.FormatJSON {
		_, err = fmt.Fprintf(out, "Older secrets stay valid. Once the client uses the new one, run:\n\n  signet client secret --file %s --id %s --drop-old\n", shellword.Quote(file), shellword.Quote(id))
	}
	return err
}
