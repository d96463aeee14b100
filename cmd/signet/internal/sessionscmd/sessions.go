package sessionscmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/redisstate"
	"signet/issuer"
	"signet/refresh"
	"signet/server/connect"
)

// New returns the command `signet sessions`.
func New() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sessions",
		Short: "Count, list and revoke sessions by hand",
		Long: `Count, list and revoke the sessions behind refresh tokens.

The commands need only Redis, as the configuration names it, so they also work while
Vault is sealed. They show what Redis says, and do not check the seal that proves a
session. Signet itself checks the seal at each use of the session. Anyone who can
read the password of Redis can end sessions.

Tables and JSON go to stdout, notes and errors to stderr. Times are UTC. Exit codes:
0 done, or nothing to do; 1 failed; 2 wrong usage. An unknown subject, client or sid
is no error, so look at the number of sessions.

Programs should use the API instead: GET and DELETE /v1/sessions.`,
		Example: `  signet sessions list --config signet.yaml
  signet sessions revoke --config signet.yaml --subject user:alice`,
		PersistentPreRunE: cli.CheckFlags,
	}
	cmd.AddCommand(newSessionsListCommand(), newSessionsRevokeCommand())
	return cmd
}

func addOwner(cmd *cobra.Command, owner *refresh.Owner) {
	cmd.Flags().StringVar(&owner.Subject, "subject", "", "the sessions of this subject, such as user:alice")
	cmd.Flags().StringVar(&owner.ClientID, "client", "", "the sessions at this client; with --subject only that subject's")
}

type sessions struct {
	cmd   *cobra.Command
	cfg   *config.Config
	redis redisstate.Client
	store *refresh.Store
}

func openSessions(configPath string, cmd *cobra.Command) (*sessions, error) {
	cfg, err := config.Load(configPath)
	if err != nil {
		return nil, err
	}
	logger := slog.New(slog.NewJSONHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	// A command reads up to a million sessions in a thousand requests. One slow answer must not
	// end it.
	cfg.Redis.Timeout = max(cfg.Redis.Timeout, 10*time.Second)
	client, err := connect.Redis(cfg.Redis, logger)
	if err != nil {
		return nil, err
	}
	return &sessions{cmd: cmd, cfg: cfg, redis: client, store: refresh.New(connect.SessionsConfig(cfg, client, logger))}, nil
}

// eachPage reads the sessions of an owner page by page, and calls use with each page. It stops
// when use returns false.
func (s *sessions) eachPage(ctx context.Context, o refresh.Owner, use func([]refresh.Session) (more bool)) error {
	cursor := "" // "" = the first page
	for {
		page, next, err := s.store.List(ctx, refresh.ListRequest{Owner: o, Limit: refresh.MaxLimit, Cursor: cursor})
		if err != nil {
			return s.explain(err)
		}
		if !use(page) || next == "" {
			return nil
		}
		cursor = next
	}
}

func ownerText(o refresh.Owner) string {
	switch {
	case o.ClientID == "":
		return "of " + o.Subject
	case o.Subject == "":
		return "at " + o.ClientID
	default:
		return "of " + o.Subject + " at " + o.ClientID
	}
}

func (s *sessions) explain(err error) error {
	err = fmt.Errorf("redis at %s: %w", strings.Join(s.cfg.Redis.Addresses, ", "), err)
	if redisstate.IsAccessDenied(err) {
		return fmt.Errorf("%w; %s", err, redisstate.AccessDeniedRemedy)
	}
	if errors.Is(err, refresh.ErrUnavailable) {
		return fmt.Errorf("%w; is it running, and is redis.addresses right?", err)
	}
	return err
}

func newSessionsListCommand() *cobra.Command {
	var configPath string
	var owner refresh.Owner
	var format cli.Format
	limit := refresh.DefaultLimit
	cmd := &cobra.Command{
		Use:   "list",
		Short: "Count the sessions by client, or list those of a subject or a client",
		Long: `Count the active sessions of each client in the clients file. With --subject,
--client or both, list the sessions instead, the newest first.

If a client was removed from the file, name it with --client to see its sessions.
They are of no use, because nobody can authenticate as that client. But Redis has
them until they end.

In the JSON, a session has the members of GET /v1/sessions, and also generation: the
number of its newest refresh token.`,
		Example: `  signet sessions list --config signet.yaml
  signet sessions list --config signet.yaml --subject user:alice -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ofAllClients := owner == refresh.Owner{}
			if ofAllClients && cmd.Flags().Changed("limit") {
				return cli.Usagef("--limit is for a list: name a --subject or a --client")
			}
			if limit < 0 {
				return cli.Usagef("--limit %d: use a number of sessions, or 0 for all", limit)
			}
			s, err := openSessions(configPath, cmd)
			if err != nil {
				return err
			}
			defer s.redis.Close() //nolint:errcheck // nothing was written
			if ofAllClients {
				return s.count(cmd.Context(), format)
			}
			return s.list(cmd.Context(), owner, limit, format)
		},
	}
	cli.AddConfigFlag(cmd.Flags(), &configPath)
	addOwner(cmd, &owner)
	cmd.Flags().IntVar(&limit, "limit", limit, "how many sessions; 0 for all")
	format.AddFlags(cmd)
	return cmd
}

// clientCount is a client in `signet sessions list`.
type clientCount struct {
	ClientID string `json:"client_id"`
	Sessions int    `json:"sessions"`
	// LastUsedAt is the last time at which any of the sessions was used; zero = there are none.
	LastUsedAt time.Time `json:"last_used_at,omitzero"`
}

func (s *sessions) count(ctx context.Context, format cli.Format) error {
	registry, err := cli.ReadClients(s.cfg)
	if err != nil {
		return fmt.Errorf("reading the clients: %w", err)
	}
	counts := []clientCount{}
	for _, id := range registry.IDs() {
		n, last, err := s.countOwner(ctx, refresh.Owner{ClientID: id})
		if err != nil {
			return err
		}
		counts = append(counts, clientCount{ClientID: id, Sessions: n, LastUsedAt: last.UTC().Truncate(time.Second)})
	}
	result := struct {
		Clients []clientCount `json:"clients"`
	}{counts}
	return format.Show(s.cmd, result, func(t cli.Table) {
		t.Row("CLIENT", "SESSIONS", "LAST USED")
		for _, client := range counts {
			t.Row(client.ClientID, client.Sessions, client.LastUsedAt)
		}
	})
}

// countOwner returns how many sessions an owner has, and the last time at which any of them was
// used. That time is zero if there are no sessions.
func (s *sessions) countOwner(ctx context.Context, o refresh.Owner) (n int, last time.Time, err error) {
	status := cli.Progress{Out: s.cmd.ErrOrStderr()}
	err = s.eachPage(ctx, o, func(page []refresh.Session) bool {
		n += len(page)
		for i := range page {
			if page[i].LastUsedAt.After(last) {
				last = page[i].LastUsedAt
			}
		}
		status.Printf("counting sessions %s: %d", ownerText(o), n)
		return true
	})
	return n, last, err
}

// A limit of 0 means all.
func (s *sessions) list(ctx context.Context, o refresh.Owner, limit int, format cli.Format) error {
	status := cli.Progress{Out: s.cmd.ErrOrStderr()}
	found := []refresh.Session{} // not nil: an empty list in JSON, and not null
	limitReached := false
	err := s.eachPage(ctx, o, func(page []refresh.Session) bool {
		found = append(found, page...)
		if limit > 0 && len(found) > limit {
			found = found[:limit]
			limitReached = true
		}
		status.Printf("reading sessions: %d", len(found))
		return !limitReached
	})
	if err != nil {
		return err
	}
	if limitReached {
		s.cmd.PrintErrf("note: there are more than %d; --limit 0 shows all\n", limit)
	}
	for i := range found {
		found[i] = found[i].TruncateTimes()
	}
	result := struct {
		Sessions []refresh.Session `json:"sessions"`
	}{found}
	return format.Show(s.cmd, result, func(t cli.Table) {
		t.Row("SID", "CLIENT", "SUBJECT", "CREATED", "LAST USED", "ENDS IF IDLE", "ENDS", "LABEL")
		for i := range found {
			f := &found[i]
			t.Row(f.SID, f.ClientID, f.Subject, f.CreatedAt, f.LastUsedAt, f.IdleExpiresAt, f.ExpiresAt, issuer.CleanLabel(f.Label))
		}
	})
}
