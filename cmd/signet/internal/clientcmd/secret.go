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

func newClientSecretCommand() *cobra.Command {
	var file, id string
	var dropOld, dryRun bool
	var format cli.Format
	cmd := &cobra.Command{
		Use:   "secret --file FILE --id ID",
		Short: "Give a client another secret, and later drop the old ones",
		Long: `Make another secret for a client in the clients file. The secret is printed once, and
the file gets its hash. The client's other secrets stay valid, so no request fails
while you give the client the new one.

When the client uses the new secret, run the command again with --drop-old. It makes
no secret, and removes the hashes of all but the newest one, which is the last in
the client's list. It says when and from where each old secret was last used, and
prints the line that brings them back. It asks nothing: look first, by --dry-run.

Nothing else in the file changes. Every replica picks up the change.`,
		Example: `  signet client secret --file clients.yaml --id orders
  signet client secret --file clients.yaml --id orders --drop-old --dry-run
  signet client secret --file clients.yaml --id orders --drop-old`,
		PersistentPreRunE: cli.CheckFlags,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dryRun && !dropOld {
				return cli.Usagef("--dry-run goes with --drop-old")
			}
			if cli.IsMissing(regularfile.FollowLinks(file)) {
				return fmt.Errorf("there is no %s: name the clients file with --file, or make a client by `signet client new`", file)
			}
			if dropOld {
				return dropOldSecrets(cmd, file, id, dryRun, format)
			}
			return addSecret(cmd, file, id, format)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&file, "file", "", "the clients file (required)")
	flags.StringVar(&id, "id", "", "the client's id (required)")
	flags.BoolVar(&dropOld, "drop-old", false, "remove all secrets of the client but the newest one; make none")
	flags.BoolVar(&dryRun, "dry-run", false, "with --drop-old: say when the old secrets were last used; remove none")
	format.AddFlags(cmd)
	cli.RequireFlags(cmd, "file", "id")
	return cmd
}

// addSecret makes a secret, adds its hash to the client's entry, and prints it. So if the file cannot be
// written, no secret is printed.
func addSecret(cmd *cobra.Command, file, id string, format cli.Format) error {
	secret, hash := clients.NewSecret()
	older := 0 // the number of secrets that the client had before
	err := editClients(file, id, func(path, text string) (changed string, err error) {
		changed, older, err = clients.AddSecret(path, text, id, hash)
		return changed, err
	})
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if format == cli.FormatJSON {
		err = cli.EncodeJSON(out, newClient{ID: id, Secret: secret, Hash: hash})
	} else {
		_, err = fmt.Fprintf(out, "Client secret, shown only now:\n\n  %s\n\n%s has its hash now.\n", secret, file)
	}
	if err != nil {
		return fmt.Errorf("%s has the hash %s now, but its secret could not be printed: take it out of the secrets of %s, and try again: %w", file, hash, id, err)
	}
	if older > 0 && format != cli.FormatJSON {
		_, err = fmt.Fprintf(out, "Older secrets stay valid. When the client uses the new one, run:\n\n  signet client secret --file %s --id %s --drop-old\n", shellword.Quote(file), shellword.Quote(id))
	}
	return err
}

// dropOldSecrets removes all hashes of a client's secrets but the last one. It asks Redis only afterwards, so that an
// outage does not keep a leaked secret alive.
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
		cmd.Printf("Nothing to do: %s has one secret.\n", id)
	case dryRun:
		cmd.Printf("%s stays as it is. Without --dry-run, this is removed:\n\n  %s\n", file, strings.Join(dropped, "\n  "))
	default:
		cmd.Printf("%s has only the newest secret of %s now. Removed:\n\n  %s\n", file, id, strings.Join(dropped, "\n  "))
	}
	if len(dropped) == 0 {
		return err
	}
	cmd.PrintErrln()
	printLastUses(cmd, file, id, before)
	if !dryRun {
		cmd.PrintErrf("\nTo undo this, write into the entry of %s:\n\n  secrets: [\"%s\"]\n", id, strings.Join(before, `", "`))
		warnOfRefusal(cmd, file, id) // such as of a copy of the entry in another file
	}
	return err
}

// printLastUses says when and from where a client has last used each of its secrets. The last hash is the newest.
func printLastUses(cmd *cobra.Command, file, id string, hashes []string) {
	client := listedClient{ID: id}
	for _, hash := range hashes {
		client.Credentials = append(client.Credentials, listedCredential{Credential: clients.Credential{Name: clients.SecretName(hash)}})
	}
	list := clientList{Clients: []listedClient{client}}
	err := errors.New("no signet.yaml that names this file was found; `signet client list --config FILE` shows them")
	if cfg := configOf(file); cfg != nil {
		waiting.Pause(cmd.Context(), redisstate.UseDelay) // else a secret that was used just now could look unused
		err = list.readUses(cmd.Context(), cfg)
	}
	for n, secret := range list.Clients[0].Credentials {
		age := "old"
		if n == len(hashes)-1 {
			age = "new"
		}
		if at := secret.LastUsedAt; !at.IsZero() {
			cmd.PrintErrf("The %s secret %s was last used %s ago, at %s UTC, from %s.\n", age, secret.Name, cli.DurationText(time.Since(at)), cli.UTC(at), cli.Sanitize(secret.From))
		} else if !list.UsesSince.IsZero() {
			cmd.PrintErrf("No use of the %s secret %s is known.\n", age, secret.Name)
		}
	}
	cmd.PrintErrln(list.noteOnUses(err))
}
