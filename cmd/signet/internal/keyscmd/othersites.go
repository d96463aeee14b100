package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/server/connect"
)

// revokeAtOtherSites adds kids to the other sites' revocation lists. It writes to the sites
// concurrently, so that an unreachable site does not use up the time of the others.
func (k *keysSession) revokeAtOtherSites(ctx context.Context, kids, configs []string) error {
	k.closeOtherSites()
	discard := slog.New(slog.DiscardHandler)

	type site struct {
		path    string
		cfg     *config.Config
		client  redisconn.Client
		err     error
		foreign bool // whether the site may have other keys
	}

	var sites []*site
	errs := []error{cli.ForEachSite(configs, func(path string) error {
		cfg, err := config.Load(path)
		if err != nil {
			return err
		}
		client, err := connect.CommandRedis(cfg.Redis, discard)
		if err == nil {
			sites = append(sites, &site{path: path, cfg: cfg, client: client})
		}
		return err
	})}

	var wg sync.WaitGroup
	for _, s := range sites {
		wg.Go(func() {
			state := connect.SharedState(s.cfg, s.client, discard)
			for _, kid := range kids {
				if s.err = state.Revoked.Revoke(ctx, kid, redisstate.Revocation{At: time.Now().UTC()}); s.err != nil {
					return
				}
			}
			if !cli.SameVault(s.cfg.Vault, k.cfg.Vault) {
				// A performance secondary has another address, but the same namespace and keys.
				otherNamespace := cli.DescribeNamespace(s.cfg.Vault) != cli.DescribeNamespace(k.cfg.Vault)
				s.foreign = otherNamespace || !hasUsedAny(ctx, s.cfg, state, kids)
			}
		})
	}
	wg.Wait()

	for _, s := range sites {
		if s.err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.path, s.err))
			_ = s.client.Close()
			continue
		}
		k.otherSites = append(k.otherSites, cli.Site{Config: s.cfg, Redis: s.client})
		cli.Printf(k.cmd, "done: updated the revocation list of the site configured in %s\n", s.path)
		if v := s.cfg.Vault; s.foreign {
			k.otherVaultsErr = errors.Join(k.otherVaultsErr, fmt.Errorf("%s uses a different Vault (%s, %s), whose keys were not changed; "+
				"to revoke them, run the command with only that configuration", s.path, v.Address, cli.DescribeNamespace(v)))
		}
	}
	return errors.Join(errs...)
}

// hasUsedAny reports whether a site's replicas have recorded any of kids.
func hasUsedAny(ctx context.Context, cfg *config.Config, state *redisstate.State, kids []string) bool {
	for _, ring := range cfg.RingNames() {
		recorded, _ := state.KIDs.Load(ctx, ring) // empty on error
		for _, kid := range recorded {
			if slices.Contains(kids, kid) {
				return true
			}
		}
	}
	return false
}

func (k *keysSession) closeOtherSites() {
	for _, s := range k.otherSites {
		_ = s.Redis.Close()
	}
	k.otherSites, k.otherVaultsErr = nil, nil
}

// sites returns this site, and the other sites whose revocation lists were updated.
func (k *keysSession) sites() []cli.Site {
	return append([]cli.Site{{Config: k.cfg, Redis: k.redis}}, k.otherSites...)
}

func (k *keysSession) warnIfRedisUnused() { cli.WarnIfRedisUnused(k.cmd, k.sites()...) }
