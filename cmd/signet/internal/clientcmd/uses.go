package clientcmd

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/internal/duration"
	"signet/internal/finding"
	"signet/internal/wait"
	"signet/redis/redisstate"
	"signet/server/connect"
)

// promptLookupTimeout limits the Redis lookup that precedes a prompt, so that a slow Redis
// cannot hold up the removal of a leaked secret for long.
const promptLookupTimeout = redisstate.UseDelay + connect.CommandTimeout

// credentialUses describes the last use of some of a client's credentials.
type credentialUses struct {
	credentials []listedCredential
	tracked     bool // whether Redis has usage data
	caveat      finding.Note
}

func (t *target) readUses(ctx context.Context, credentials []clients.Credential) *credentialUses {
	client := listedClient{ID: t.id}
	for _, credential := range credentials {
		client.Credentials = append(client.Credentials, listedCredential{Credential: credential})
	}
	list := clientList{Clients: []listedClient{client}}
	err := errors.New("could not find a signet.yaml that refers to this clients file; pass it with --config")
	if t.cfg != nil {
		// Wait for replicas to report recent uses. Otherwise, a credential that was just used
		// could appear unused.
		wait.Sleep(ctx, redisstate.UseDelay)
		err = list.readUses(ctx, t.cfg)
	}
	return &credentialUses{credentials: client.Credentials, tracked: !list.UsesSince.IsZero(), caveat: list.usageCaveat(err)}
}

// print prints a sentence about each credential. noun returns what to call the nth credential.
func (u *credentialUses) print(cmd *cobra.Command, noun func(n int) string) {
	for n, c := range u.credentials {
		if at := c.LastUsedAt; !at.IsZero() {
			cli.PrintErrf(cmd, "The %s %s was last used %s ago, at %s UTC, from %s.\n", noun(n), c.Name, duration.Short(time.Since(at)), cli.UTC(at), cli.Sanitize(c.From))
		} else if u.tracked {
			cmd.PrintErrf("The %s %s has no recorded use.\n", noun(n), c.Name)
		}
	}
	cli.PrintNotes(cmd, u.caveat)
}
