package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"signet/admin/keyadmin"
	"signet/admin/replicas"
	"signet/cmd/signet/internal/cli"
	"signet/redis/redisstate"
	"signet/server/connect"
)

// dropLimits returns how long to wait for replicas that read the revocation list at the given
// interval. Once it has passed, a replica that does not report has dropped the keys too. Tests
// replace the function.
var dropLimits = func(refreshInterval time.Duration) replicas.Limits {
	return replicas.Limits{Incomplete: refreshInterval + redisstate.ReportRound, Using: refreshInterval + 30*time.Second}
}

// awaitReplicas waits for the replicas to drop kids, and names them if all have. It fails if one
// has not, or has a key that the plan misses.
func (r *revocation) awaitReplicas(ctx context.Context, kids []string) (dropped string, err error) {
	const done = "the revocation is stored, but "
	cli.Notef(r.cmd, "waiting for the replicas to drop the keys")
	reports, err := replicas.AwaitDrop(ctx, r.reports(), kids, dropLimits(r.cfg.Keys.RefreshInterval))
	if err != nil {
		return "", fmt.Errorf(done+"the replicas have not confirmed it, so check the keys on their /status pages: %w", err)
	}

	missedErr := r.checkCoverage(ctx, reports)
	if names := reports.Using(kids); names != "" {
		err := fmt.Errorf(done+"these replicas have not dropped the keys: %s; restart any of them that is still running, before you refresh an API's JWKS or a mirror", names)
		return "", errors.Join(err, missedErr)
	}
	return reports.Names(), missedErr
}

// rehearseReplicas fails a dry run if the replicas have a key that the plan misses, or if their
// reports cannot be read.
func (r *revocation) rehearseReplicas(ctx context.Context) error {
	reports, err := replicas.Compare(ctx, r.reports(), replicas.Files{})
	if err != nil {
		return fmt.Errorf("the command would fail, because it cannot confirm the revocation with the replicas: %w; restore this machine's access to Redis, "+
			"or in an incident run the command anyway, which may then also delete newer versions, as the plan shows", err)
	}
	return r.checkCoverage(ctx, reports)
}

// checkCoverage fails if the replicas have a key that the plan misses.
func (r *revocation) checkCoverage(ctx context.Context, reports *replicas.Comparison) error {
	otherErr := r.checkOtherKeys(reports)
	lostErr := r.checkLostKeys(ctx, reports)
	return errors.Join(otherErr, lostErr)
}

func (r *revocation) checkOtherKeys(reports *replicas.Comparison) error {
	keys := reports.OtherSigningKeys(r.cfg)
	if keys == "" {
		return nil
	}
	return fmt.Errorf("the replicas have keys that %s lacks, so the revocation does not cover them: %s; if they may be compromised too, revoke them with the signet.yaml that those replicas run",
		r.cfg.Path(), keys)
}

// checkLostKeys returns an error if --all misses a key that only the replicas still have.
func (r *revocation) checkLostKeys(ctx context.Context, reports *replicas.Comparison) error {
	if r.otherVaultsErr != nil { // the keys of a site with another Vault would all seem lost
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cli.CheckTimeout)
	defer cancel()
	kids, err := r.operator.LostKIDs(ctx, r.plan, reports.RingKIDs)
	if err != nil {
		err = fmt.Errorf("cannot check whether the replicas accept a key that Vault has lost, so compare their JWKS with `signet keys list`: %w", err)
	}
	if len(kids) == 0 {
		return err
	}
	// Omit --yes, because the user has not seen a plan for these kids.
	return errors.Join(err, fmt.Errorf("the replicas still accept kid %s, which Vault lacks, as after a restore, so the revocation does not cover it; to revoke it too, run:%s",
		strings.Join(kids, ", "), r.commands("", "", keyadmin.RevokeOptions{KIDs: kids})))
}

// reports returns the reports of all sites.
func (k *keysSession) reports() (sources replicas.Sites) {
	for _, s := range k.sites() {
		sources = append(sources, connect.SharedState(s.Config, s.Redis, slog.New(slog.DiscardHandler)).Replicas)
	}
	return sources
}
