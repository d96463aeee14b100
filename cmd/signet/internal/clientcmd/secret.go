package clientcmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/internal/redisstate"
	"signet/internal/regularfile"
	"signet/internal/shellword"
	"signet/internal/waiting"
)

func newSecretCommand() *cobra.Command {
	var file, id string
	var dropOld, dryRun bool
	var format cli.Format
	cmd := &cobra.Command{
		Use:   "secret --file FILE --id ID",
		Short: "Rotate a client's secret",
		Long: `Generate an additional secret for a client. The secret is printed once, and its hash
		is added to the clients file. Existing secrets stay valid, so no requests fail while
		you roll out the new one.

		Once the client uses the new secret, run the command again with --drop-old. This
		removes every hash except the newest (the last in the list), reports when and from
		where each secret was last used, and prints the line that restores them. It does not
		prompt, so preview it with --dry-run.

		The rest of the file is left unchanged. Every replica picks up the change.`,
		Example: `  signet client secret --file clients.yaml --id orders
  signet client secret --file clients.yaml --id orders --drop-old --dry-run
  signet client secret --file clients.yaml --id orders --drop-old`,
		PersistentPreRunE: cli.CheckFlags,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dryRun && !dropOld {
				return cli.Usagef("--dry-run requires --drop-old")
			}
			if cli.IsMissing(regularfile.FollowLinks(file)) {
				return fmt.Errorf("%s does not exist: pass the clients file with --file, or create a client with `signet client new`", file)
			}
			if dropOld {
				return dropOldSecrets(cmd, file, id, dryRun, format)
			}
			return addSecret(cmd, file, id, format)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&file, "file", "", "clients file (required)")
	flags.StringVar(&id, "id", "", "client ID (required)")
	flags.BoolVar(&dropOld, "drop-old", false, "remove all but the newest secret instead of adding one")
	flags.BoolVar(&dryRun, "dry-run", false, "with --drop-old, report when the old secrets were last used without removing them")
	format.AddFlags(cmd)
	cli.RequireFlags(cmd, "file", "id")
	return cmd
}

// addSecret adds a new secret's hash to the client's entry. It prints the secret only after the
// write has succeeded.
func addSecret(cmd *cobra.Command, file, id string, format cli.Format) error {
	secret, hash := clients.NewSecret()
	older := 0 // number of existing secrets
	err := editClients(file, id, func(path, text string) (changed string, err error) {
		changed, older, err = clients.AddSecret(path, text, id, hash)
		return changed, err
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
	if older > 0 && format != cli.FormatJSON {
		_, err = fmt.Fprintf(out, "Older secrets stay valid. Once the client uses the new one, run:\n\n  signet client secret --file %s --id %s --drop-old\n", shellword.Quote(file), shellword.Quote(id))
	}
	return err
}

// dropOldSecrets removes all but a client's newest secret. It queries Redis only afterward, so
// that an outage cannot keep a leaked secret valid.
func dropOldSecrets(cmd *cobra.Command, file, id string, dryRun bool, format cli.Format) error {
	var before []string
	err := editClients(file, id, func(path, text string) (changed string, err error) {
		changed, before, err = clients.DropOldSecrets(path, text, id)
		if dryRun {
			return text, err
		}
		return changed, err
	})
	if err != nil {
		return err
	}
	dropped := before[:len(before)-1]
	switch {
	case format == cli.FormatJSON:
		err = cli.EncodeJSON(cmd.OutOrStdout(), struct {
			ID      string   `json:"id"`
			Dropped []string `json:"dropped"`
			DryRun  bool     `json:"dry_run,omitempty"`
		}{id, dropped, dryRun})
	case len(dropped) == 0:
		cmd.Printf("Nothing to do: %s has only one secret.\n", id)
	case dryRun:
		cmd.Printf("Dry run: %s is unchanged. Would remove:\n\n  %s\n", file, strings.Join(dropped, "\n  "))
	default:
		cmd.Printf("Updated %s: %s keeps only its newest secret. Removed:\n\n  %s\n", file, id, strings.Join(dropped, "\n  "))
	}
	if len(dropped) == 0 {
		return err
	}
	cmd.PrintErrln()
	printLastUses(cmd, file, id, before)
	if !dryRun {
		cmd.PrintErrf("\nTo undo this, restore this line in the entry for %s:\n\n  secrets: [\"%s\"]\n", id, strings.Join(before, `", "`))
		warnIfRejected(cmd, file, id) // for example, a duplicate entry in another file
	}
	return err
}

// printLastUses reports when and from where each secret was last used. The newest hash is last.
func printLastUses(cmd *cobra.Command, file, id string, hashes []string) {
	client := listedClient{ID: id}
	for _, hash := range hashes {
		client.Credentials = append(client.Credentials, listedCredential{Credential: clients.Credential{Name: clients.SecretName(hash)}})
	}
	list := clientList{Clients: []listedClient{client}}
	err := errors.New("no signet.yaml refers to this file; use `signet client list --config FILE`")
	if cfg := findConfigFor(file); cfg != nil {
		waiting.Sleep(cmd.Context(), redisstate.UseDelay) // otherwise a secret that was just used could look unused
		err = list.readUses(cmd.Context(), cfg)
	}
	for n, secret := range list.Clients[0].Credentials {
		age := "old"
		if n == len(hashes)-1 {
			age = "new"
		}
		if at := secret.LastUsedAt; !at.IsZero() {
			cmd.PrintErrf("The %s secret %s was last used %s ago, at %s UTC, from %s.\n", age, secret.Name, cli.FormatDuration(time.Since(at)), cli.UTC(at), cli.Sanitize(secret.From))
		} else if !list.UsesSince.IsZero() {
			cmd.PrintErrf("The %s secret %s has no recorded use.\n", age, secret.Name)
		}
	}
	cmd.PrintErrln(list.usageCaveat(err))
}
