package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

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
// has not, or has a key that the configuration lacks.
func (k *keysSession) awaitReplicas(ctx context.Context, kids []string) (dropped string, err error) {
	const done = "the revocation is stored, but "
	cli.Notef(k.cmd, "waiting for the replicas to drop the keys")
	reports, err := replicas.AwaitDrop(ctx, k.reports(), kids, dropLimits(k.cfg.Keys.RefreshInterval))
	if err != nil {
		return "", fmt.Errorf(done+"the replicas have not confirmed it, so check the keys on their /status pages: %w", err)
	}

	if names := reports.Using(kids); names != "" {
		err := fmt.Errorf(done+"these replicas have not dropped the keys: %s; restart any of them that is still running, before you refresh an API's JWKS or a mirror", names)
		return "", errors.Join(err, k.checkOtherKeys(reports))
	}
	return reports.Names(), k.checkOtherKeys(reports)
}

// rehearseReplicas fails a dry run if the replicas have a key that the configuration lacks.
func (k *keysSession) rehearseReplicas(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, k.checkTimeout)
	defer cancel()
	reports, err := replicas.Compare(ctx, k.reports(), replicas.Files{})
	if err != nil {
		k.warn("cannot check that %s has all of the replicas' keys: %v", k.cfg.Path(), err)
		return nil
	}
	return k.checkOtherKeys(reports)
}

func (k *keysSession) checkOtherKeys(reports *replicas.Comparison) error {
	keys := reports.OtherSigningKeys(k.cfg)
	if keys == "" {
		return nil
	}
	return fmt.Errorf("the replicas have keys that %s lacks, so the revocation does not cover them: %s; if they may be compromised too, revoke them with the signet.yaml that those replicas run",
		k.cfg.Path(), keys)
}

// reports returns the reports of all sites.
func (k *keysSession) reports() (sources replicas.Sites) {
	for _, s := range k.sites() {
		sources = append(sources, connect.SharedState(s.Config, s.Redis, slog.New(slog.DiscardHandler)).Replicas)
	}
	return sources
}
