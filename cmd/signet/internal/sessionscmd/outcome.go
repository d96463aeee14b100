package sessionscmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
)

// An outcome is what a revocation, or its dry run, found at one site.
type outcome struct {
	matched bool     // a session matched, or may have
	missed  error    // why the name is suspect, if no session matched
	absent  []string // the IDs of which Redis has no session, live or ended
	unused  error    // set if no replica reports to Redis
}

// checkUsed returns an error if Redis confirms that no replica reports to it, because any Redis
// accepts a revocation.
func (s *sessionManager) checkUsed(ctx context.Context) error {
	if reports, _, err := s.state.Replicas.Read(ctx); err != nil || len(reports) > 0 {
		return nil //nolint:nilerr // Redis has confirmed nothing
	}
	return s.unusedError()
}

func (s *sessionManager) unusedError() error {
	return fmt.Errorf("no replica reports to the Redis at %s under the name %s, so a revocation there may have no effect: "+
		"unless the replicas are stopped, compare name and redis in %s with their configuration",
		strings.Join(s.cfg.Redis.Addresses, ", "), s.cfg.Name, s.cfg.Path())
}

// checkOutcomes takes the outcomes of all sites. It fails if nothing matched, and no site knows a name.
func (o *revokeOptions) checkOutcomes(cmd *cobra.Command, outcomes []outcome) error {
	matched, missed, warned := false, true, false
	unknown := slices.Clone(o.sids)
	for _, site := range outcomes {
		matched = matched || site.matched
		missed = missed && site.missed != nil
		warned = warned || site.unused != nil
		unknown = slices.DeleteFunc(unknown, func(sid string) bool { return !slices.Contains(site.absent, sid) })
	}

	const noSuchSession = "Redis has no such session, live or ended: %s; the revocation is stored anyway. " +
		"Check that the ID is a token's sid claim and not its jti, and pass --config for every site"
	switch {
	case len(unknown) > 0 && matched:
		cli.Warnf(cmd, noSuchSession, strings.Join(unknown, ", "))
	case len(unknown) > 0:
		return fmt.Errorf(noSuchSession, strings.Join(unknown, ", ")) //nolint:staticcheck // Redis is a name
	case missed && o.DryRun:
		return outcomes[0].missed
	case missed:
		return fmt.Errorf("no session matched, although the revocation is stored: %w", outcomes[0].missed)
	case o.owner.Subject != "" && !matched && !warned:
		cli.Notef(cmd, "no session was found %s; if you expected one, check the spelling against a token's sub claim", describeOwner(o.owner))
	}
	return nil
}
