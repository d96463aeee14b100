package sessionscmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"signet/admin/replicas"
	"signet/audit"
	"signet/cmd/signet/internal/cli"
)

// replicaPatience is a variable for the tests.
var replicaPatience = replicas.Patience

// A replicaCheck confirms that the credentials that this host's files have withdrawn can start no
// session after a client's revocation.
//
// It compares all clients, because a copy of a secret or a rule may be in another entry.
type replicaCheck struct {
	*sessionManager

	files  replicas.Files
	before *replicas.Comparison // from before the revocation; nil if Redis did not respond in time
}

// startReplicaCheck must precede the revocation, which it delays by loading the clients, and then
// by at most a second.
func (s *sessionManager) startReplicaCheck(ctx context.Context) *replicaCheck {
	registry, err := s.readClients()
	c := &replicaCheck{sessionManager: s, files: replicas.NewFiles(s.cfg.Clients.File, registry, err)}

	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c.before, _ = replicas.Compare(ctx, s.state.Replicas, c.files) // finish tries again
	return c
}

// finish fails if a replica's clients differ. Otherwise it says what the reports confirm.
func (c *replicaCheck) finish(ctx context.Context, o *revokeOptions) error {
	const done = "the revocation is in effect, but "
	comparison, late := c.before, c.before == nil || !c.before.Agreed()
	if late {
		var err error
		if comparison, err = replicas.Await(ctx, c.state.Replicas, c.files, replicaPatience); err != nil {
			return fmt.Errorf("the revocation is stored, but the replicas' clients were not checked, so run the command again: %w", c.wrapRedisError(err))
		}
	}

	if len(comparison.Replicas) == 0 {
		return fmt.Errorf("%w. An old credential may still work, so run this command again once they report", c.unusedError())
	}
	if differing := comparison.Differing(); len(differing) > 0 {
		var list strings.Builder
		for _, r := range differing {
			list.WriteString("  " + comparison.Describe(r) + "\n")
		}
		return fmt.Errorf(done+"an old credential may still work at these replicas:\n%s%s. Then run this command again, to revoke what was issued in between",
			&list, capitalize(comparison.Remedy()))
	}

	if late {
		if err := c.revokeAgain(ctx, o); err != nil {
			return err
		}
	}

	if gap := comparison.Gap(); gap != "" {
		return fmt.Errorf(done+"an old credential may still work, because %s; run this command again in a minute", gap)
	}
	agreement, partial := comparison.Agreement()
	if partial {
		agreement += ". If you have withdrawn a credential, test it, and run this command again once it is rejected"
	}
	cli.Printf(c.cmd, "%s. No other replica was checked:\n  %s\n", capitalize(agreement), comparison.Names())
	if c.fetchesKeys(o.owner.ClientID) {
		cli.Printf(c.cmd, "The client's keys are at a URL, and the copies that replicas cache were not compared. If you have withdrawn a key there, restart the replicas, and run this command again.\n")
	}
	return nil
}

func (c *replicaCheck) fetchesKeys(id string) bool {
	registry, err := c.readClients()
	if err != nil {
		return false
	}
	client, known := registry.Lookup(id)
	return known && client.Keys.URL != ""
}

// revokeAgain covers the time in which a replica may still have accepted an old credential.
func (c *replicaCheck) revokeAgain(ctx context.Context, o *revokeOptions) error {
	n, _, err := c.store.RevokeAll(ctx, o.owner)
	cli.WriteAuditRecord(c.cmd, c.cfg.Audit, audit.Record{Owner: o.owner.ClientID, Count: n}, err)
	if err != nil {
		return fmt.Errorf("cannot revoke what was issued while the replicas loaded their clients: %w", c.explainFailure(ctx, err))
	}
	cli.Printf(c.cmd, "Waited for the replicas, and revoked what was issued meanwhile. Further sessions revoked: %d.\n", n)
	return nil
}

func capitalize(text string) string { return strings.ToUpper(text[:1]) + text[1:] }
