package server

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"signet/config"
	"signet/httpapi"
	"signet/internal/background"
	"signet/server/connect"
	"signet/vaultkeys"
	"signet/vaultkeys/keeper"
	"signet/vaultkeys/vaultapi"
)

// RunKeeper runs a keeper that serves no tokens, until ctx ends. cfg must have the section keeper.
func RunKeeper(ctx context.Context, cfg *config.Config, version string, logger *slog.Logger) error {
	logger.InfoContext(ctx, "starting a keeper", "build", version, "rings", cfg.RingNames(), "pid", os.Getpid())
	p := newProcess(cfg, version, logger)
	if err := p.connectRedis(); err != nil {
		return err
	}
	defer p.redis.Close()          //nolint:errcheck // the keeper has finished, and needs nothing more of Redis
	k, err := p.newRingKeeper(nil) // alarms only go to the log
	if err != nil {
		return err
	}
	probes := httpapi.New(httpapi.Config{
		Issuer:            cfg.Issuer,
		PendingDependency: k.awaitedServer,
		Logger:            logger,
		Registerer:        p.metrics,
		Gatherer:          p.metrics,
	})
	ops := newServer(probes.Ops(), logger)
	if err := ops.listen(ctx, cfg.Ops.Address, "ops.address"); err != nil {
		return err
	}
	workCtx, endWork := context.WithCancel(ctx)
	defer endWork()
	p.work.Spawn(workCtx, "ops listener", ops.serve)
	p.spawnWarnings(workCtx)
	k.spawn(workCtx, p.work)
	logger.InfoContext(ctx, "listening", "ops", ops.listener.Addr().String())
	select {
	case <-ctx.Done():
	case err = <-p.work.Failed():
	}
	endWork()
	_ = ops.Close()
	p.work.Wait(ctx, logger)
	logger.InfoContext(ctx, "stopped")
	return err
}

// ringKeeper is a keeper with its own login to Vault. `signet serve` and `signet keeper` both run one.
type ringKeeper struct {
	vault  *vaultapi.Conn
	keeper *keeper.Keeper
}

// leaseIntervals is the length of a keeper's lease, in refresh intervals. Only the keeper with the
// lease changes keys. If it misses as many rounds as this, another keeper gets the lease.
const leaseIntervals = 3

// newRingKeeper must be called after connectRedis. alarm may be nil.
func (p *process) newRingKeeper(alarm func(vaultkeys.RingEvent)) (*ringKeeper, error) {
	cfg := p.cfg
	interval := cfg.Keys.RefreshInterval
	vault, err := connect.Vault(cfg.Vault, p.version, vaultapi.Config{
		Credentials: connect.Credentials(cfg.Keeper.Auth),
		Logger:      p.logger.With("login", "keeper"),
		Registerer:  p.loginMetrics("keeper"),
	})
	if err != nil {
		return nil, fmt.Errorf("the keeper: %w", err)
	}
	k := keeper.New(keeper.Config{
		Vault:           vault,
		Mount:           cfg.Vault.TransitMount,
		Rings:           cfg.Rings,
		RefreshInterval: interval,
		TrimAfter:       cfg.Keeper.TrimAfter,
		Shared:          connect.KeyRingState(p.shared),
		Lease:           p.shared.KeeperLease(leaseIntervals * interval),
		Revoked:         vaultkeys.NewRevokedKIDs(p.shared.Revoked, cfg.Keys.RevokedKIDs),
		Alarm:           alarm,
		Logger:          p.logger,
		Registerer:      p.metrics,
	})
	return &ringKeeper{vault: vault, keeper: k}, nil
}

// awaitedServer returns "Vault" until the keeper has read the rings for the first time, and then "".
func (k *ringKeeper) awaitedServer() string {
	if k.keeper.Ready() {
		return ""
	}
	return "Vault"
}

func (k *ringKeeper) spawn(ctx context.Context, work *background.Group) {
	work.Spawn(ctx, "keeper's vault login", k.vault.Run)
	work.Spawn(ctx, "keeper", k.keeper.Run)
}
