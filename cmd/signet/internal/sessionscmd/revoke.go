package sessionscmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"signet/audit"
	"signet/cmd/signet/internal/cli"
	"signet/refresh"
)

type revokeOptions struct {
	cli.PlanOptions
	sites []string // the configuration of each site

	// The sessions to end: either all sessions of owner, or the sessions with these sids.
	owner refresh.Owner
	sids  []string
}

func newSessionsRevokeCommand() *cobra.Command {
	var o revokeOptions
	cmd := &cobra.Command{
		Use:         "revoke",
		Annotations: cli.Mutating,
		Short:       "End sessions: one by its sid, or all of a subject, of a client, or of a subject at a client",
		Long: `End sessions, with their refresh tokens and their access tokens. --sid names single
sessions. --subject, --client or both end all sessions of a subject, of a client, or
of a subject at a client.

--subject and --client also end the access tokens without a session that were issued
until now, such as those that a client got for itself. And they end every session
that began until now, even if a failover of Redis brings its record back. A server
that only checks signatures accepts an access token until its exp.

An ended session cannot be restored: the user must log in again. After exit code 1,
run the command again. What was done stays done. The exit code is also 1 if fewer
replicas of Redis than refresh.replicas_ack have confirmed the change.

Sites that have a Redis of their own know nothing of each other, so give --config
for each site. If one site cannot be reached, the command still ends the sessions at
the others.`,
		Example: `  signet sessions revoke --config signet.yaml --subject user:alice
  signet sessions revoke --config signet.yaml --client orders --yes
  signet sessions revoke --config berlin.yaml --config paris.yaml --subject user:alice --yes
  signet sessions revoke --config signet.yaml --sid 47DEQpj8HBSa-_TImW-5JA`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if hasOwner := o.owner != (refresh.Owner{}); hasOwner == (len(o.sids) > 0) {
				return cli.Usagef("say which sessions: either --sid, or --subject and --client or one of them")
			}
			for _, sid := range o.sids {
				if !refresh.IsSID(sid) {
					return cli.Usagef("--sid %q is no sid: it has 22 letters, digits, - and _, as `signet sessions list` and the claim sid have it", sid)
				}
			}
			if len(o.sites) == 1 {
				return sessionsRevoke(cmd, o.sites[0], &o)
			}
			return cli.ForEachSite(o.sites, func(path string) error { return sessionsRevoke(cmd, path, &o) })
		},
	}
	cli.AddSitesFlag(cmd, &o.sites)
	addOwner(cmd, &o.owner)
	o.AddFlags(cmd)
	cmd.Flags().StringSliceVar(&o.sids, "sid", nil, "the session of this sid; may repeat")
	return cmd
}

func sessionsRevoke(cmd *cobra.Command, configPath string, o *revokeOptions) error {
	ctx := cmd.Context()
	s, err := openSessions(configPath, cmd)
	if err != nil {
		return err
	}
	defer s.redis.Close() //nolint:errcheck // errors of what was written have been returned
	var plan, word string // the user must type the word to confirm
	if len(o.sids) > 0 {
		plan = "This ends the sessions " + strings.Join(o.sids, ", ") + ", if they go on."
		word = o.sids[0]
	} else {
		n, _, err := s.countOwner(ctx, o.owner)
		if err != nil {
			return err
		}
		plan = fmt.Sprintf("This ends all sessions %[1]s (%[2]d now), and every access token %[1]s that was issued until now.", ownerText(o.owner), n)
		word = cmp.Or(o.owner.Subject, o.owner.ClientID)
	}
	if len(o.sites) > 1 {
		plan = configPath + ": " + plan
	}
	cmd.Println(plan)
	registry, err := cli.ReadClients(s.cfg) // if this fails, there is no note about the client
	if err == nil && o.owner.ClientID != "" {
		if _, known := registry.Lookup(o.owner.ClientID); !known {
			cmd.PrintErrf("note: there is no client %q in %s\n", o.owner.ClientID, s.cfg.Clients.File)
		}
	}
	if strings.Contains(o.owner.Subject, "*") {
		cmd.PrintErrf("note: * is no pattern here: this is about the one subject %q\n", o.owner.Subject)
	}
	if o.DryRun {
		return nil
	}
	if err := o.Confirm(ctx, cmd.InOrStdin(), cmd.OutOrStdout(), "Do this?", word); err != nil {
		return err
	}
	n, more, err := s.revoke(ctx, o)
	// The audit records contain err, so they are also left if the revocation has failed.
	if len(o.sids) == 0 {
		cli.AuditCommand(cmd, s.cfg.Audit, audit.Record{Subject: o.owner.Subject, Owner: o.owner.ClientID, Count: n}, err)
	}
	for _, sid := range o.sids { // one record each, so that `signet audit trace` finds it by the sid
		cli.AuditCommand(cmd, s.cfg.Audit, audit.Record{SID: sid}, err)
	}
	if err != nil {
		return fmt.Errorf("%w; run it again, what is done stays done", s.explain(err))
	}
	if more {
		cmd.PrintErrln("note: more sessions ended than could be counted")
	}
	cmd.Printf("Sessions ended: %d.\n", n)
	return nil
}

// revoke ends the sessions, and returns how many it has ended. more is true if it has also ended
// sessions that it could not count.
func (s *sessions) revoke(ctx context.Context, o *revokeOptions) (n int, more bool, err error) {
	if len(o.sids) == 0 {
		return s.store.RevokeAll(ctx, o.owner)
	}
	for _, sid := range o.sids {
		ended, err := s.store.Revoke(ctx, sid, refresh.Owner{})
		if err != nil {
			return n, false, err
		}
		if ended {
			n++
		}
	}
	return n, false, nil
}
