package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"signet/admin/keyadmin"
	"signet/audit"
	"signet/cmd/signet/internal/cli"
	"signet/internal/duration"
	"signet/internal/shellword"
	"signet/vaultkeys/revocationlog"
)

// explainFailure says what a failed revocation has left undone, and adds the commands that finish
// it to err.
func (r *revocation) explainFailure(ctx context.Context, outcome *keyadmin.Outcome, err error) error {
	failure := r.explain(err)
	if ctx.Err() != nil { // every later request failed, which err would present as outages
		failure = errors.New("interrupted; the revocation is incomplete, so the keys may still be in use")
	} else if len(outcome.Missing) > 0 && outcome.Logged {
		r.warn("Redis lacks the revocation, so replicas learn of it from Vault, within %s", duration.Format(revocationlog.PollInterval+r.cfg.Keys.RefreshInterval))
	} else if len(outcome.Missing) > 0 {
		cli.Bad.PrintErrf(r.cmd, "\n*** NOT REVOKED: neither Redis nor the revocation log in Vault has %s\n\n", strings.Join(outcome.Missing, ", "))
	}

	failure = errors.Join(failure, r.otherVaultsErr)
	inUnreadRing := r.plan.Incomplete != nil && len(r.plan.Unlisted) > 0 // the kids may belong to a ring that could not be read
	if inUnreadRing || len(outcome.SigningVersions)+len(outcome.Skipped) < len(r.plan.Rings) {
		failure = fmt.Errorf("%w\nuntil the revocation is complete in Vault, a ring with no other signing version cannot issue tokens", failure)
	}

	env := ""
	if errors.Is(r.vaultErr, cli.ErrOtherVault) { // with the variables, a retry would fail in the same way
		env = strings.Join(r.login.OverridingVariables(), "= ") + "= "
		failure = fmt.Errorf("%w\nto use the Vault at %s, %s", failure, r.login.Target(), cli.CopyAdvice(r.cfg))
	}
	if len(outcome.Skipped) > 0 {
		// Omit --yes, so that each command asks for confirmation even if the user pastes
		// the whole output into a shell.
		failure = fmt.Errorf("%w\nto revoke the key anyway, leaving its ring unable to issue tokens until it has a new version:%s", failure, r.commands(env, "", outcome.Skipped...))
	}
	return fmt.Errorf("%w\nto finish the revocation, run:%s", failure, r.commands(env, " --yes", outcome.Remaining...))
}

// commands returns the commands that finish a revocation, one per line, each prefixed
// with the shell variable assignments in env.
//
// Include " --yes" in moreFlags if the user has already confirmed the revocation. Without that
// flag, if the user pasted several commands at once, the first would prompt and read the
// second as its answer.
func (r *revocation) commands(env, moreFlags string, remaining ...keyadmin.RevokeOptions) string {
	var configs strings.Builder
	for _, site := range r.configs {
		configs.WriteString(" --config " + shellword.Quote(site))
	}
	lines := make([]string, 0, len(remaining))
	for _, target := range remaining {
		lines = append(lines, fmt.Sprintf("\n  %ssignet keys revoke%s%s%s%s", env, configs.String(), selectorFlags(&target), r.reasonFlag(), moreFlags))
	}
	return strings.Join(slices.Compact(lines), "") // the entries for a ring and for one of its versions can yield the same command
}

// reasonFlag returns the --reason flag that a retry command needs in order to record the same
// reason as this command.
func (r *revocation) reasonFlag() string {
	if f := r.cmd.Flags().Lookup(audit.ReasonFlag); f != nil && f.Changed {
		return " --" + f.Name + "=" + shellword.Quote(f.Value.String())
	}
	return ""
}

// selectorFlags returns the `signet keys revoke` flags that select target.
func selectorFlags(target *keyadmin.RevokeOptions) string {
	var flags strings.Builder
	if target.Ring != "" {
		flags.WriteString(" --ring " + target.Ring)
	}
	if target.All {
		flags.WriteString(" --all")
	}
	if target.Version != 0 {
		fmt.Fprintf(&flags, " --version %d", target.Version)
	}
	if len(target.KIDs) > 0 {
		flags.WriteString(" --kid " + strings.Join(target.KIDs, ","))
	}
	if target.Rotate {
		flags.WriteString(" --rotate")
	}
	if target.Above != 0 {
		fmt.Fprintf(&flags, " --above %d", target.Above)
	}
	if target.Force {
		flags.WriteString(" --force")
	}
	return flags.String()
}
