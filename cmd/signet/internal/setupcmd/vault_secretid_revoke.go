package setupcmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/secretid"
	"signet/audit"
	"signet/cmd/signet/internal/cli"
)

// secretIDRevocation has the flags of `signet vault secret-id revoke`.
type secretIDRevocation struct {
	secretIDFlags
	cli.PlanOptions
	accessors []string // --accessor
	host      string   // --for
	allLogins bool     // --logins: end all logins of the role, also those by secret ids that are not revoked
}

func newSecretIDRevokeCommand() *cobra.Command {
	var o secretIDRevocation
	cmd := &cobra.Command{
		Use:         "revoke",
		Annotations: cli.Mutating,
		Short:       "End secret ids, and the logins that came by them",
		Long: `Revoke secret ids, and end the logins that were made with them. Otherwise those
logins could sign for another day. Name the secret ids by the host that they were
made for, or by their accessors, as signet vault secret-id list shows them. The
command does not revoke the secret id that this host uses.

If a secret id was made without a host, as by vault write, its logins cannot be told
from those of other secret ids without a host. So all of these logins end. With
--logins, all logins of the role end, even if no secret id is named. Hosts whose
secret id is valid log in again, and nobody notices.

The command looks for the logins among all tokens of Vault, which takes a second for
a thousand tokens.`,
		Example: `  signet vault secret-id revoke --config signet.yaml --for app2
  signet vault secret-id revoke --config signet.yaml --accessor 84896a0c-1347-aa90-a4f6-aca8b7558780 --yes
  signet vault secret-id revoke --config signet.yaml --logins`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			emptyHost := cmd.Flags().Changed("for") && o.host == ""
			if emptyHost || slices.Contains(o.accessors, "") {
				return cli.Usagef("--for, --accessor: an empty one says nothing: give it a value, or leave it away")
			}
			if o.host == "" && len(o.accessors) == 0 && !o.allLogins {
				return cli.Usagef("say what to end: --for HOST, --accessor ACCESSOR or --logins; `signet vault secret-id list` shows hosts and accessors")
			}
			r, err := o.connect(cmd)
			if err != nil {
				return err
			}
			return r.login.Hint(o.run(cmd, r))
		},
	}
	o.secretIDFlags.add(cmd)
	o.PlanOptions.AddFlags(cmd)
	cmd.Flags().StringSliceVar(&o.accessors, "accessor", nil, "the secret id with this accessor; may repeat")
	cmd.Flags().StringVar(&o.host, "for", "", "all secret ids that were made for this host")
	cmd.Flags().BoolVar(&o.allLogins, "logins", false, "end all logins of the role, also those by other secret ids")
	return cmd
}

// run prints what will end, asks the user, and ends it.
func (o *secretIDRevocation) run(cmd *cobra.Command, r *appRole) error {
	ctx := cmd.Context()
	ids, others, err := o.choose(ctx, r)
	if err != nil {
		return err
	}
	if len(ids) > 0 {
		t := cli.NewTable(cmd.OutOrStdout())
		writeSecretIDs(t, ids, "")
		_ = t.Flush() // the next line returns the error
	}
	if _, err := fmt.Fprintf(cmd.OutOrStdout(), "\n%s. Hosts whose secret id is good log in again, unnoticed.\n", o.planText(r.path, len(ids))); err != nil {
		return err
	}
	if hosts := hostsWithout(ids, others); len(hosts) > 0 {
		who := "replicas"
		if o.keeper {
			who = "keepers"
		}
		cmd.Printf("No secret id is left for %s: %s there cannot log in to Vault until they get a new one by `%s`.\n",
			cli.Sanitize(strings.Join(hosts, ", ")), who, r.command("new --for HOST"))
	}
	if o.DryRun {
		return nil
	}
	if err := o.Confirm(ctx, cmd.InOrStdin(), cmd.ErrOrStderr(), "Do this in Vault?", "yes"); err != nil {
		return err
	}
	err = o.end(cmd, r, ids)
	r.login.Record(audit.Record{}, err)
	return err
}

// planText returns the sentence that says what will end. It follows the table of the chosen secret
// ids, and ids is their number.
func (o *secretIDRevocation) planText(role string, ids int) string {
	switch {
	case ids == 0:
		return "All logins of " + role + " end"
	case o.allLogins:
		return "These secret ids end, and all logins of " + role
	default:
		return "These secret ids end, and the logins by them"
	}
}

// hostsWithout returns the hosts that lose their last secret id if the ids end, and the others stay. It
// leaves out secret ids without a host's name, because Vault does not know who uses them.
func hostsWithout(ids, others []secretid.Info) (hosts []string) {
	for _, id := range ids {
		host := id.Host()
		keepsAnother := slices.ContainsFunc(others, func(other secretid.Info) bool { return other.Host() == host })
		if host != "" && !keepsAnother && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// choose returns the secret ids that the flags name, and the others of the role. It returns an error if
// this host uses one of the named ones, and if the role has no secret id with a given accessor, or none for
// the given host.
func (o *secretIDRevocation) choose(ctx context.Context, r *appRole) (ids, others []secretid.Info, err error) {
	if o.host == "" && len(o.accessors) == 0 {
		return nil, nil, nil
	}
	all, err := secretid.List(ctx, r.login.Conn, r.path)
	if err != nil {
		return nil, nil, fmt.Errorf("listing the secret ids: %w", err)
	}
	own, err := r.ownAccessor(ctx)
	if err != nil {
		return nil, nil, err
	}
	missing := slices.Clone(o.accessors) // the given accessors that have not been found among the role's secret ids
	for _, id := range all {
		byAccessor := slices.Contains(o.accessors, id.Accessor)
		byHost := o.host != "" && id.Host() == o.host
		if !byAccessor && !byHost {
			others = append(others, id)
			continue
		}
		if id.Accessor == own {
			return nil, nil, fmt.Errorf("this host uses the secret id %s, in %s: replace it first, by `%s`", own, r.auth.SecretID, r.command("new"))
		}
		missing = slices.DeleteFunc(missing, func(accessor string) bool { return accessor == id.Accessor })
		ids = append(ids, id)
	}
	if len(missing) > 0 {
		return nil, nil, fmt.Errorf("%s has no secret id with the accessor %s: it has ended, or is another role's", r.path, strings.Join(missing, ", "))
	}
	if len(ids) == 0 {
		return nil, nil, fmt.Errorf("%s has no secret id that was made for %s; `%s` shows all", r.path, o.host, r.command("list"))
	}
	return ids, others, nil
}

// end first revokes the secret ids, and then ends the logins. In the other order, a host could log
// in again between the two steps.
func (o *secretIDRevocation) end(cmd *cobra.Command, r *appRole, ids []secretid.Info) error {
	ctx := cmd.Context()
	for _, id := range ids {
		if err := secretid.Destroy(ctx, r.login.Conn, r.path, id.Accessor); err != nil {
			return fmt.Errorf("revoking the secret id %s: %w", id.Accessor, err)
		}
		cli.PrintDone(cmd, "revoked", "secret id", id.Accessor)
	}
	ended, err := o.endLogins(cmd, r, ids)
	if err != nil {
		return fmt.Errorf("the logins were not all ended, and may sign until %s; `%s` ends them all, and hosts whose secret id is good log in again: %w",
			r.lastLogin(ctx), r.command("revoke --logins"), err)
	}
	cli.PrintDone(cmd, "ended", "logins", strconv.Itoa(ended))
	return nil
}

// endLogins ends the logins that were made with these secret ids or, with --logins, all logins of
// the role. It returns how many logins it has ended.
func (o *secretIDRevocation) endLogins(cmd *cobra.Command, r *appRole, ids []secretid.Info) (ended int, err error) {
	ctx := cmd.Context()
	status := cli.Progress{Out: cmd.ErrOrStderr()}
	logins, err := secretid.Logins(ctx, r.login.Conn, r.path, func(done, all int) { status.Printf("looking for the logins: %d of %d tokens", done, all) })
	if err != nil {
		return 0, err
	}
	for _, login := range logins {
		isChosen := slices.ContainsFunc(ids, func(id secretid.Info) bool { return login.Used(&id) })
		if !o.allLogins && !isChosen {
			continue
		}
		if err := login.Revoke(ctx, r.login.Conn); err != nil {
			return ended, err
		}
		ended++
	}
	return ended, nil
}

// lastLogin returns the time until which logins that exist now can last. It is the end of a
// sentence that begins with "until".
func (r *appRole) lastLogin(ctx context.Context) string {
	var role struct {
		MaxTTL int64 `json:"token_max_ttl"`
	}
	if _, err := r.login.Conn.Read(ctx, r.path, &role); err != nil || role.MaxTTL == 0 {
		return "the longest lease of Vault is over"
	}
	return cli.UTC(time.Now().Add(time.Duration(role.MaxTTL)*time.Second)) + " UTC"
}
