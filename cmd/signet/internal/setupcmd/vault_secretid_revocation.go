package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"signet/admin/secretid"
	"signet/cmd/signet/internal/cli"
)

// A revocation is what one run of `signet vault secret-id revoke` covers.
type revocation struct {
	host  string       // --for
	roles []*selection // the first is the role that --keeper selects
}

// A selection is the part of a revocation that concerns one role.
type selection struct {
	*appRole

	ids, others []secretid.Info // the SecretIDs to revoke, and those that remain
	allLogins   bool
	keepsTokens bool // whether [revocation.revokeTokens] left any of the role's tokens
}

// selectIDs selects the role's SecretIDs by host and by accessor. It returns an error if this
// host's SecretID is selected, or if an accessor matches no SecretID.
func selectIDs(ctx context.Context, r *appRole, host string, accessors []string) (*selection, error) {
	s := &selection{appRole: r}
	if host == "" && len(accessors) == 0 {
		return s, nil
	}

	all, err := secretid.List(ctx, r.login.Conn, r.path)
	if err != nil {
		return nil, fmt.Errorf("listing SecretIDs: %w", err)
	}

	missing := slices.Clone(accessors) // requested accessors not found yet
	for _, id := range all {
		byAccessor := slices.Contains(accessors, id.Accessor)
		byHost := host != "" && id.Host() == host
		if !byAccessor && !byHost {
			s.others = append(s.others, id)
			continue
		}
		missing = slices.DeleteFunc(missing, func(accessor string) bool { return accessor == id.Accessor })
		s.ids = append(s.ids, id)
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("%s has no SecretID with accessor %s: it expired, was revoked or belongs to another role", r.path, strings.Join(missing, ", "))
	}
	if len(s.ids) == 0 {
		return s, nil
	}

	own, err := r.ownAccessor(ctx)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(s.ids, func(id secretid.Info) bool { return id.Accessor == own }) {
		return nil, fmt.Errorf("cannot revoke the SecretID with accessor %s because this host uses it (%s): replace it first with `%s`", own, r.auth.SecretID, r.command("new"))
	}
	return s, nil
}

// addKeeper adds the host's SecretIDs for the keeper's role.
func (v *revocation) addKeeper(cmd *cobra.Command, issuer *appRole) error {
	keeper, err := appRoleOf(issuer.cfg, true)
	if err != nil { // the keeper uses another auth method
		cli.Notef(cmd, "%v", err)
		return nil
	}
	keeper.login = issuer.login

	s, err := selectIDs(cmd.Context(), keeper, v.host, nil)
	switch {
	case secretid.IsMissingRole(err):
		cli.LabelNote.PrintErrf(cmd, "%s does not exist; if a keeper uses another mount, repeat this command with --keeper and that keeper's configuration", keeper.path)
		s = &selection{appRole: keeper} // tokens outlive a deleted role
	case err != nil:
		return fmt.Errorf("host %q may still log in as the keeper, which can delete key versions: %w; then repeat this command with --keeper", v.host, err)
	}
	v.roles = append(v.roles, s)
	return nil
}

// count returns the number of SecretIDs to revoke.
func (v *revocation) count() (n int) {
	for _, s := range v.roles {
		n += len(s.ids)
	}
	return n
}

// print prints what the revocation will do.
func (v *revocation) print(cmd *cobra.Command) error {
	for _, s := range v.roles {
		if len(s.ids) == 0 {
			continue
		}

		cli.Printf(cmd, "SecretIDs of %s:\n", s.path)
		t := cli.NewTable(cmd.OutOrStdout())
		writeSecretIDs(t, s.ids, "")
		_ = t.Flush() // OutputError reports the error
		cmd.Printf("\n")
	}
	cli.Printf(cmd, "%s. Hosts with a valid SecretID log in again automatically.\n", v.summary())

	for _, s := range v.roles {
		hosts := s.lockedOutHosts()
		if len(hosts) == 0 {
			continue
		}
		processes := "replicas"
		if s.identity.Name == "keeper" {
			processes = "keepers"
		}
		cli.Printf(cmd, "No SecretID will be left for %s, so the %s running there cannot log in to Vault until you run `%s`.\n",
			cli.Sanitize(strings.Join(hosts, ", ")), processes, s.command("new --for HOST"))
	}

	if first := v.roles[0]; v.hostUnmatched() {
		cli.Warnf(cmd, "%s has no SecretID for host %q; unless it was already revoked, check the name with `%s`", first.path, v.host, first.command("list"))
	}
	return cli.OutputError(cmd.OutOrStdout())
}

// hostUnmatched reports whether --for selected no SecretID.
func (v *revocation) hostUnmatched() bool {
	ofHost := func(id secretid.Info) bool { return id.Host() == v.host }
	return v.host != "" && !slices.ContainsFunc(v.roles, func(s *selection) bool { return slices.ContainsFunc(s.ids, ofHost) })
}

// checkHost returns an error if --for selected no SecretID. With --keeper, an earlier command may
// have revoked it. Vault keeps no trace of that, so the name could as well be mistyped, and only a
// role without any logins proves that the host has none.
func (v *revocation) checkHost(keeperOnly bool) error {
	first := v.roles[0]
	noLogins := len(first.others) == 0 && !first.keepsTokens
	if !v.hostUnmatched() || (keeperOnly && noLogins) {
		return nil
	}
	if first.allLogins {
		return fmt.Errorf("host %q may still log in under another name, unless its SecretID has expired: see `%s`", v.host, first.command("list"))
	}
	return fmt.Errorf("host %q may still log in under another name: see `%s`, and revoke the Vault tokens of an expired SecretID with `%s`",
		v.host, first.command("list"), first.command("revoke --logins"))
}

func (v *revocation) summary() string {
	switch first := v.roles[0]; {
	case first.allLogins && v.count() == 0:
		return "This revokes all Vault tokens, except batch tokens, issued for " + first.path
	case first.allLogins:
		return "This revokes these SecretIDs and all Vault tokens, except batch tokens, issued for " + first.path
	case v.count() == 0:
		return "This revokes any Vault tokens that the host has for " + first.path
	default:
		return "This revokes these SecretIDs and the Vault tokens obtained with them"
	}
}

// lockedOutHosts returns the hosts that would have no SecretID left. SecretIDs without a host
// name are skipped, because there is no way to tell which hosts use them.
func (s *selection) lockedOutHosts() (hosts []string) {
	for _, id := range s.ids {
		host := id.Host()
		keepsAnother := slices.ContainsFunc(s.others, func(other secretid.Info) bool { return other.Host() == host })
		if host != "" && !keepsAnother && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// revokeTokens revokes the Vault tokens that v covers, and returns their number.
func (v *revocation) revokeTokens(cmd *cobra.Command) (revoked int, err error) {
	ctx, conn := cmd.Context(), v.roles[0].login.Conn
	var paths []string
	for _, s := range v.roles {
		paths = append(paths, s.path)
	}

	logins, err := secretid.Logins(ctx, conn, paths, scanProgress(cmd))
	if err != nil {
		return 0, err
	}

	for _, login := range logins {
		s := v.roles[slices.Index(paths, login.Role)]
		byHost := v.host != "" && login.Host() == v.host // its SecretID may have expired
		byID := slices.ContainsFunc(s.ids, func(id secretid.Info) bool { return login.Used(&id) })
		if !s.allLogins && !byHost && !byID {
			s.keepsTokens = true
			continue
		}
		if err := login.Revoke(ctx, conn); err != nil {
			return revoked, err
		}
		revoked++
	}
	return revoked, nil
}

func scanProgress(cmd *cobra.Command) func(done, total int) {
	progress := cli.Progress{Out: cmd.ErrOrStderr()}
	return func(done, total int) { progress.Printf("scanning Vault tokens: %d of %d", done, total) }
}

// affected returns the first role, and any other that loses a SecretID.
func (v *revocation) affected() []*selection {
	return slices.DeleteFunc(slices.Clone(v.roles), func(s *selection) bool { return s != v.roles[0] && len(s.ids) == 0 })
}

// loginsCommands returns the commands that revoke all Vault tokens of the affected roles.
func (v *revocation) loginsCommands() string {
	var commands []string
	for _, s := range v.affected() {
		commands = append(commands, "`"+s.command("revoke --logins")+"`")
	}
	return strings.Join(commands, " and ")
}

// checkRevocable calls [appRole.checkRevocable] for each affected role.
func (v *revocation) checkRevocable(cmd *cobra.Command) error {
	var errs []error
	for _, s := range v.affected() {
		errs = append(errs, s.checkRevocable(cmd))
	}
	return errors.Join(errs...)
}
