package clientcmd

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/redisstate"
	"signet/server/connect"
)

func newClientListCommand() *cobra.Command {
	var configPath string
	var format cli.Format
	cmd := &cobra.Command{
		Use:   "list",
		Short: "Show all clients, and the last use of each secret and key",
		Long: `Show each client with its file and line, and each of its secrets, keys and issuers of
workloads with its last use. Times are in UTC. A dead client has "never" in all its lines.

A use is a request with the right secret or key, also one that gets no token, such as an
introspection. Replicas store it in Redis within a minute. Without Redis, the rest is shown,
and the JSON has no uses_since: no client can be called dead then.

A secret is named by the beginning of its hash, and a key by that of its thumbprint. The
replicas' log has the same name as credential, with the address of every request.`,
		Example: `  signet client list --config signet.yaml
  signet client list --config signet.yaml -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := config.Load(configPath)
			if err != nil {
				return err
			}
			return listClients(cmd, cfg, format)
		},
	}
	cli.AddConfigFlag(cmd.Flags(), &configPath)
	format.AddFlags(cmd)
	return cmd
}

// clientList is what `signet client list -o json` prints.
type clientList struct {
	UsesSince time.Time      `json:"uses_since,omitzero"` // earlier uses are not known; zero = none are
	Clients   []listedClient `json:"clients"`
}

type listedClient struct {
	ID          string             `json:"id"`
	File        string             `json:"file"`
	Line        int                `json:"line"`
	Refused     bool               `json:"refused"` // by a replica that starts with these files
	Credentials []listedCredential `json:"credentials"`
}

type listedCredential struct {
	clients.Credential

	LastUsedAt time.Time `json:"last_used_at,omitzero"`
	From       string    `json:"from,omitempty"`
}

func listClients(cmd *cobra.Command, cfg *config.Config, format cli.Format) error {
	registry, err := cli.ReadClients(cfg)
	if err != nil {
		return fmt.Errorf("reading the clients: %w", err)
	}
	for _, refused := range registry.Errors() {
		cmd.PrintErrf("warning: replicas refuse this:\n%v\n", refused)
	}
	list := clientList{Clients: []listedClient{}}
	for _, entry := range registry.List() {
		client := listedClient{ID: entry.Client.ID, File: entry.File, Line: entry.Line, Refused: entry.Client.Rejected, Credentials: []listedCredential{}}
		for _, credential := range entry.Client.Credentials() {
			client.Credentials = append(client.Credentials, listedCredential{Credential: credential})
		}
		list.Clients = append(list.Clients, client)
	}
	err = list.readUses(cmd.Context(), cfg)
	if err := format.Show(cmd, list, list.fill); err != nil {
		return err
	}
	cmd.PrintErrln(list.noteOnUses(err))
	return nil
}

// readUses adds the last uses from Redis to the list.
func (l *clientList) readUses(ctx context.Context, cfg *config.Config) error {
	logger := slog.New(slog.DiscardHandler)
	redis, err := connect.Redis(cfg.Redis, logger)
	if err != nil {
		return err
	}
	defer func() { _ = redis.Close() }()
	var wanted []redisstate.ClientCredential
	for _, client := range l.Clients {
		for _, credential := range client.Credentials {
			wanted = append(wanted, redisstate.ClientCredential{Client: client.ID, Credential: credential.Name})
		}
	}
	uses, since, err := connect.SharedState(cfg, redis, logger).ClientUses.Read(ctx, wanted)
	if err != nil {
		return err
	}
	l.UsesSince = since.UTC().Truncate(time.Second)
	for _, client := range l.Clients {
		for n := range client.Credentials {
			credential := &client.Credentials[n]
			use := uses[redisstate.ClientCredential{Client: client.ID, Credential: credential.Name}]
			credential.LastUsedAt = use.At.UTC().Truncate(time.Second)
			credential.From = use.From
		}
	}
	return nil
}

// noteOnUses says which uses the list cannot have. err is that of readUses.
func (l *clientList) noteOnUses(err error) string {
	switch {
	case err != nil:
		return fmt.Sprintf("warning: the last uses are not known: %v", err)
	case l.UsesSince.IsZero():
		return "warning: the last uses are not known: no replica of 0.7.0 or later has run with this Redis"
	}
	return "note: uses are known since " + cli.UTC(l.UsesSince) + " UTC, up to a minute late, and not from replicas older than 0.7.0"
}

func (l *clientList) fill(t cli.Table) {
	t.Row("CLIENT", "FILE", "CREDENTIAL", "LAST USED", "FROM")
	for _, client := range l.Clients {
		place := fmt.Sprintf("%s:%d", client.File, client.Line)
		if client.Refused {
			place += " (refused)"
		}
		if len(client.Credentials) == 0 {
			t.Row(client.ID, place, cli.None, cli.None, cli.None) // its credentials may be misspelled, and in use
		}
		for _, c := range client.Credentials {
			t.Row(client.ID, place, strings.TrimSpace(fmt.Sprintf("%s %.40s", c.Name, c.KID)), l.lastUse(c), c.From)
		}
	}
}

func (l *clientList) lastUse(c listedCredential) string {
	switch {
	case !c.LastUsedAt.IsZero():
		return cli.UTC(c.LastUsedAt)
	case l.UsesSince.IsZero():
		return "unknown"
	}
	return "never"
}
