package sessionscmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/issuer"
	"signet/refresh"
)

func newListCommand() *cobra.Command {
	var configPath string
	var sel selection
	var ended bool
	var format cli.Format
	limit := refresh.DefaultLimit
	cmd := &cobra.Command{
		Use:   "list",
		Short: "Count sessions per client, or list sessions by person, subject or client",
		Long: `Count the active sessions of each client in the clients file. With --email,
--subject or --client, list the matching sessions instead, newest first. The expiry
times reflect the client's current idle and absolute timeouts. The exit code is 1 if no
recent login had the address.

--ended adds the sessions that ended in the last three days, and says why and when.

Sessions that this host's clients files do not allow to refresh are left out, unless a
replica reports other clients.

If a client has a session_quota, QUOTA USED counts its recent logins, including those
that have since logged out.

Use --client to see the sessions of a client that was disabled or removed. Those
sessions cannot be used, but they resume with the client unless you revoke them.

In the JSON output, a session has the same members as in GET /v1/sessions, plus
"generation", which is the sequence number of its newest refresh token. With --ended,
it has "sid", "client_id", "subject", "created_at", "ended_at" and "ending", where known.`,
		Example: `  signet sessions list
  signet sessions list --subject user:alice -o json

  # Why was this user logged out?
  signet sessions list --email alice@example.com --ended`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := sel.validate(); err != nil {
				return err
			}
			if sel.isEmpty() && cmd.Flags().Changed("limit") {
				return cli.Usagef("--limit requires --subject or --client, or --email")
			}
			if ended && sel.email == "" && sel.owner.Subject == "" {
				return cli.Usagef("--ended requires --email or --subject")
			}
			if limit < 0 {
				return cli.Usagef("--limit %d: use a positive number, or 0 for no limit", limit)
			}

			if err := sel.findSubjects(cmd, []string{configPath}); err != nil {
				return err
			}
			s, err := openSessions(configPath, cmd)
			if err != nil {
				return err
			}
			defer s.close()

			if sel.isEmpty() {
				return s.count(cmd.Context(), format)
			}
			if ended {
				return s.listEnded(cmd.Context(), &sel, limit, format)
			}
			// This is how an operator checks that a withdrawn client's sessions cannot resume.
			if id := sel.owner.ClientID; id != "" {
				registry, err := s.readClients()
				s.withSuspended = err == nil && registry.Standing(id) == clients.Withdrawn
			}
			return s.list(cmd.Context(), &sel, limit, format)
		},
	}

	cli.AddConfigFlag(cmd.Flags(), &configPath)
	sel.addFlags(cmd)
	cmd.Flags().BoolVar(&ended, "ended", false, "also list the sessions that ended in the last three days, and why")
	cmd.Flags().IntVar(&limit, "limit", limit, "list at most `N` sessions; 0 for no limit")
	format.AddFlags(cmd)
	return cmd
}

// A clientCount is one row of the table that `signet sessions list` prints when it is run
// without a selection.
type clientCount struct {
	ClientID string `json:"client_id"`
	Sessions int    `json:"sessions"`
	// LastUsedAt is when any of the client's sessions was last used. It is zero if the
	// client has no sessions.
	LastUsedAt time.Time `json:"last_used_at,omitzero"`
	// Quota is zero unless the client has a session quota.
	Quota quotaUse `json:"session_quota,omitzero"`
}

type quotaUse struct {
	Used  int `json:"used"`
	Limit int `json:"limit"`
}

func (s *sessionManager) count(ctx context.Context, format cli.Format) error {
	registry, err := s.readClients()
	if err != nil {
		return fmt.Errorf("loading clients: %w", err)
	}
	for _, rejection := range registry.Errors() {
		cli.Warnf(s.cmd, "replicas reject this configuration:\n%v", rejection)
	}

	ids := clientIDs(registry)
	active, err := s.store.CountActive(ctx, ids)
	if err != nil {
		return s.wrapRedisError(err)
	}
	counts := make([]clientCount, len(ids))
	for i, id := range ids {
		count, small := active[id]
		if !small {
			count = &refresh.Count{}
			if count.Sessions, count.LastUsedAt, err = s.countOwner(ctx, refresh.Owner{ClientID: id}); err != nil {
				return err
			}
		}
		counts[i] = clientCount{ClientID: id, Sessions: count.Sessions, LastUsedAt: count.LastUsedAt.UTC().Truncate(time.Second)}
	}
	if err := s.addQuotas(ctx, registry, counts); err != nil { // after counting, which prunes the indexes
		return err
	}

	result := struct {
		Clients []clientCount `json:"clients"`
	}{counts}
	return format.Show(s.cmd, result, func(t cli.Table) { writeCounts(t, counts) })
}

func (s *sessionManager) addQuotas(ctx context.Context, registry *clients.Registry, counts []clientCount) error {
	defaults := s.cfg.ClientDefaults()
	periodStarts := map[string]time.Time{}
	for i := range counts {
		if client, known := registry.Lookup(counts[i].ClientID); known && client.SessionQuota > 0 {
			counts[i].Quota.Limit = client.SessionQuota
			periodStarts[client.ID] = time.Now().Add(-defaults.SessionFor(client).QuotaPeriod)
		}
	}

	started, err := s.store.CountStartedEach(ctx, periodStarts)
	if err != nil {
		return s.wrapRedisError(err)
	}
	for i := range counts {
		counts[i].Quota.Used = started[counts[i].ClientID]
	}
	return nil
}

// writeCounts has a column for quotas only if a client has one.
func writeCounts(t cli.Table, counts []clientCount) {
	header := []any{"CLIENT", "SESSIONS", "LAST USED"}
	if slices.ContainsFunc(counts, func(c clientCount) bool { return c.Quota.Limit > 0 }) {
		header = append(header, "QUOTA USED")
	}
	t.Header(header...)

	for _, client := range counts {
		quota := ""
		if client.Quota.Limit > 0 {
			quota = fmt.Sprintf("%d of %d", client.Quota.Used, client.Quota.Limit)
		}
		row := []any{client.ClientID, client.Sessions, client.LastUsedAt, cli.OrNone(quota)}
		t.Row(row[:len(header)]...)
	}
}

// countOwner returns the number of sessions that o has and their latest LastUsedAt, which
// is zero if there are no sessions.
func (s *sessionManager) countOwner(ctx context.Context, o refresh.Owner) (n int, last time.Time, err error) {
	progress := cli.Progress{Out: s.cmd.ErrOrStderr()}
	var count refresh.Count
	err = s.eachPage(ctx, refresh.ListRequest{Owner: o}, func(page []refresh.Session) bool {
		for i := range page {
			count.Add(&page[i])
		}
		progress.Printf("counting sessions %s: %d", describeOwner(o), count.Sessions)
		return true
	})
	return count.Sessions, count.LastUsedAt, err
}

// list prints up to limit sessions. Zero means no limit.
func (s *sessionManager) list(ctx context.Context, sel *selection, limit int, format cli.Format) error {
	progress := cli.Progress{Out: s.cmd.ErrOrStderr()}
	found := []refresh.Session{} // encode as [], not null
	for _, o := range sel.owners() {
		others := len(found)
		err := s.eachPage(ctx, refresh.ListRequest{Owner: o}, func(page []refresh.Session) bool {
			found = append(found, page...)
			progress.Printf("reading sessions: %d", len(found))
			return limit == 0 || len(found)-others <= limit
		})
		if err != nil {
			return err
		}
	}
	slices.SortStableFunc(found, func(a, b refresh.Session) int { return b.CreatedAt.Compare(a.CreatedAt) })
	found = firstOf(s, found, limit)

	for i := range found {
		found[i] = found[i].TruncateTimes()
	}
	result := struct {
		Sessions []refresh.Session `json:"sessions"`
	}{found}
	return format.Show(s.cmd, result, func(t cli.Table) { writeSessions(t, sel, found) })
}

// firstOf returns up to limit sessions, and says if it left any out. Zero means no limit.
func firstOf[T any](s *sessionManager, sessions []T, limit int) []T {
	if limit == 0 || len(sessions) <= limit {
		return sessions
	}
	cli.LabelNote.PrintErrf(s.cmd, "more than %d sessions match; use --limit 0 to show all", limit)
	return sessions[:limit]
}

func writeSessions(t cli.Table, sel *selection, sessions []refresh.Session) {
	// A client's list shows whether it logs in in a loop, and a user's list which device to log out.
	optional := []string{"LAST USED", "LABEL", "IDLE EXPIRY", "EXPIRY", "CLIENT"}
	if sel.owner.Subject != "" {
		optional = []string{"IDLE EXPIRY", "EXPIRY", "SUBJECT"}
	} else if sel.email != "" {
		optional = []string{"IDLE EXPIRY", "EXPIRY", "CREATED"}
	}
	// When abbreviated, the first of these has the earlier expiry. The second has a header that is
	// wider than such a time, so that it never fits alone.
	idle := cli.Cell{Text: "IDLE EXPIRY", Short: "EXPIRES"}
	absolute := cli.Cell{Text: "EXPIRY", Short: "LATEST EXPIRY"}
	t.HeaderWith(cli.Columns{Optional: optional}, "SID", "CLIENT", "SUBJECT", "CREATED", "LAST USED", idle, absolute, "LABEL")

	for i := range sessions {
		s := &sessions[i]
		idle, absolute := cli.TimeCell(s.IdleExpiresAt), cli.TimeCell(s.ExpiresAt)
		if s.ExpiresAt.Before(s.IdleExpiresAt) {
			idle.Short = absolute.Short
		}
		label := cli.Plain.Untrusted(cli.OrNone(issuer.SanitizeLabel(s.Label)))
		t.Row(s.SID, s.ClientID, s.Subject, cli.TimeCell(s.CreatedAt), cli.TimeCell(s.LastUsedAt), idle, absolute, label)
	}
}
