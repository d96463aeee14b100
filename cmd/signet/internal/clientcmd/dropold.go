package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/internal/wait"
	"signet/redisstate"
	"signet/server/connect"
)

const (
	// recentUseWindow is how long a secret is considered active after it was last used.
	recentUseWindow = 7 * 24 * time.Hour
	// rolloutWindow replaces recentUseWindow for the old secrets once the newest is active too,
	// because the newest may not have reached every instance of the client.
	rolloutWindow = 24 * time.Hour
	// promptLookupTimeout limits the Redis lookup that precedes the prompt, so that a slow
	// Redis cannot hold up the removal of a leaked secret for long.
	promptLookupTimeout = connect.CommandTimeout
)

// A secretRemoval holds the options for one invocation of `signet client secret
// --drop-old`.
type secretRemoval struct {
	cli.PlanOptions

	file, id string
	format   cli.Format
}

// run removes all of the client's secrets except the newest. Unless the command is
// interactive, usage data is read from Redis only after the removal, so that a Redis outage
// cannot delay the revocation of a leaked secret.
func (r *secretRemoval) run(cmd *cobra.Command) error {
	var reviewedUses *secretUses
	if r.isInteractive(cmd) {
		var err error
		if reviewedUses, err = r.review(cmd); err != nil {
			return err
		}
	}
	before, err := r.edit(r.DryRun, reviewedUses)
	if err != nil {
		return err
	}
	dropped := before[:len(before)-1]
	err = r.printResult(cmd, dropped)
	if len(dropped) == 0 {
		return err
	}
	if reviewedUses == nil {
		cmd.PrintErrln()
		r.readUses(cmd.Context(), before).print(cmd)
	}
	if !r.DryRun {
		cmd.PrintErrf("\nTo undo this, restore this line in the entry for %s:\n\n  secrets: [\"%s\"]\n", r.id, strings.Join(before, `", "`))
		if cfg := findConfigFor(r.file); cfg != nil {
			warnIfRejected(cmd, cfg, r.file, r.id) // for example, if another file has a duplicate entry
		}
	}
	return err
}

// isInteractive reports whether the command may prompt the user. Scripts must never be
// prompted.
func (r *secretRemoval) isInteractive(cmd *cobra.Command) bool {
	onTerminal := cli.IsTerminal(cmd.InOrStdin()) && cli.IsTerminal(cli.Stdout(cmd)) && cli.IsTerminal(cmd.ErrOrStderr())
	return onTerminal && !r.Yes && !r.DryRun && r.format != cli.FormatJSON
}

// review prints the time of each secret's last use, and asks for confirmation if the client
// appears to depend on an old secret. It returns nil if the client has no old secrets. The
// clients file is not locked during the prompt.
func (r *secretRemoval) review(cmd *cobra.Command) (*secretUses, error) {
	const dryRun = true
	hashes, err := r.edit(dryRun, nil)
	if err != nil || len(hashes) == 1 {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), redisstate.UseDelay+promptLookupTimeout)
	defer cancel()
	uses := r.readUses(ctx, hashes)
	if err := cmd.Context().Err(); err != nil { // do not mistake Ctrl-C for a Redis outage
		return nil, fmt.Errorf("interrupted; %s was not changed: %w", r.file, err)
	}
	uses.print(cmd)
	if uses.oldInUse(time.Now()) {
		question := fmt.Sprintf("Client %s still appears to be using an old secret. Any instance without the new secret will be locked out.", r.id)
		if err := r.Confirm(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout(), question, "yes"); err != nil {
			return nil, err
		}
	}
	cmd.Println()
	return uses, nil
}

// edit removes the old secrets from the file and returns the hashes that the client had
// before the edit, oldest first. If reviewed is not nil, edit fails unless the file still
// contains exactly the hashes that the user reviewed.
func (r *secretRemoval) edit(dryRun bool, reviewed *secretUses) (before []string, err error) {
	err = editClients(r.file, r.id, func(path, text string) (newText string, err error) {
		newText, before, err = clientsfile.DropOldSecrets(path, text, r.id)
		if err == nil && reviewed != nil && !slices.Equal(before, reviewed.hashes) {
			return "", errors.New("the client's secrets were modified while this command was running, so none were removed; run the command again")
		}
		if dryRun {
			return text, err
		}
		return newText, err
	})
	return before, err
}

func (r *secretRemoval) printResult(cmd *cobra.Command, dropped []string) error {
	switch {
	case r.format == cli.FormatJSON:
		return cli.EncodeJSON(cmd.OutOrStdout(), struct {
			ID      string   `json:"id"`
			Dropped []string `json:"dropped"`
			DryRun  bool     `json:"dry_run,omitempty"`
		}{r.id, dropped, r.DryRun})
	case len(dropped) == 0:
		cmd.Printf("Nothing to do: %s has only one secret.\n", r.id)
	case r.DryRun:
		cmd.Printf("Dry run: %s is unchanged. Would remove:\n\n  %s\n", r.file, strings.Join(dropped, "\n  "))
	default:
		cmd.Printf("Updated %s: %s now has only its newest secret. Removed:\n\n  %s\n", r.file, r.id, strings.Join(dropped, "\n  "))
	}
	return nil
}

// secretUses describes the last use of each of a client's secrets.
type secretUses struct {
	hashes  []string           // oldest first
	secrets []listedCredential // in the same order as hashes
	tracked bool               // whether Redis has usage data
	caveat  string
}

func (r *secretRemoval) readUses(ctx context.Context, hashes []string) *secretUses {
	client := listedClient{ID: r.id}
	for _, hash := range hashes {
		client.Credentials = append(client.Credentials, listedCredential{Credential: clients.Credential{Name: clients.SecretName(hash)}})
	}
	list := clientList{Clients: []listedClient{client}}
	err := errors.New("could not find a signet.yaml that refers to this clients file; run `signet client list --config FILE` to see when each secret was last used")
	if cfg := findConfigFor(r.file); cfg != nil {
		// Wait for replicas to report recent uses. Otherwise, a secret that was just used
		// could appear unused.
		wait.Sleep(ctx, redisstate.UseDelay)
		err = list.readUses(ctx, cfg)
	}
	return &secretUses{hashes: hashes, secrets: list.Clients[0].Credentials, tracked: !list.UsesSince.IsZero(), caveat: list.usageCaveat(err)}
}

// oldInUse reports whether some instance of the client may still depend on an old secret.
func (u *secretUses) oldInUse(now time.Time) bool {
	newest := len(u.secrets) - 1
	window := recentUseWindow
	if u.secrets[newest].LastUsedAt.After(now.Add(-window)) {
		window = rolloutWindow
	}
	return slices.ContainsFunc(u.secrets[:newest], func(c listedCredential) bool { return c.LastUsedAt.After(now.Add(-window)) })
}

func (u *secretUses) print(cmd *cobra.Command) {
	for n, secret := range u.secrets {
		age := "old"
		if n == len(u.secrets)-1 {
			age = "new"
		}
		if at := secret.LastUsedAt; !at.IsZero() {
			cmd.PrintErrf("The %s secret %s was last used %s ago, at %s UTC, from %s.\n", age, secret.Name, cli.FormatDuration(time.Since(at)), cli.UTC(at), cli.Sanitize(secret.From))
		} else if u.tracked {
			cmd.PrintErrf("The %s secret %s has no recorded use.\n", age, secret.Name)
		}
	}
	cmd.PrintErrln(u.caveat)
}
