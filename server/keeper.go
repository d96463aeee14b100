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

// RunKeeper runs a standalone keeper until ctx is done. cfg.Keeper must be set.
func RunKeeper(ctx context.Context, cfg *config.Config, version string, advice Advice, logger *slog.Logger) error {
	logger.InfoContext(ctx, "starting keeper", "build", version, "rings", cfg.RingNames(), "pid", os.Getpid())
	p := newProcess(cfg, version, logger)
	p.advice = advice
	if err := p.connectRedis(); err != nil {
		return err
	}
	defer p.redis.Close() //nolint:errcheck // shutting down

	k, err := p.newRingKeeper(vaultkeys.CountKeeperAlarms(p.metrics, cfg.RingNames()))
	if err != nil {
		return err
	}

	probes := httpapi.New(httpapi.Config{
		Issuer:     cfg.Issuer,
		NotReady:   k.notReady,
		Logger:     logger,
		Registerer: p.metrics,
		Gatherer:   p.metrics,
	})
	ops := newServer(probes.Ops(), logger)
	if err := ops.listen(ctx, cfg.Ops.Address, "ops.address"); err != nil {
		return err
	}

	taskCtx, stopTasks := context.WithCancel(ctx)
	defer stopTasks()
	p.tasks.Spawn(taskCtx, "ops listener", ops.serve)
	p.spawnMonitors(taskCtx, func() config.Certificates { return cfg.Certificates() })
	k.spawn(taskCtx, p.tasks)
	logger.InfoContext(ctx, "listening", "ops", ops.listener.Addr().String())

	select {
	case <-ctx.Done():
	case err = <-p.tasks.Failed():
	}

	stopTasks()
	_ = ops.Close()
	p.tasks.Wait(ctx, logger)
	logger.InfoContext(ctx, "stopped")
	return err
}

// A ringKeeper is a keeper with its own Vault connection. It runs either standalone or
// inside a replica.
type ringKeeper struct {
	vault  *vaultapi.Conn
	keeper *keeper.Keeper
}

// leaseIntervals is the duration of the keeper lease, measured in refresh intervals. Only
// the lease holder changes keys. If the holder misses this many intervals, another keeper
// takes over.
const leaseIntervals = 3

// newRingKeeper creates the keeper. It must be called after connectRedis.
func (p *process) newRingKeeper(alarm func(vaultkeys.RingEvent)) (*ringKeeper, error) {
	cfg := p.cfg
	interval := cfg.Keys.RefreshInterval
	vault, err := connect.Vault(cfg.Vault, p.version, vaultapi.Config{
		Credentials: connect.Credentials(cfg.Keeper.Auth, p.advice.SecretID),
		Logger:      p.logger.With("login", "keeper"),
		Registerer:  p.loginMetrics("keeper"),
	})
	if err != nil {
		return nil, fmt.Errorf("keeper: %w", err)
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

// notReady returns "" once the keeper has loaded the key rings.
func (k *ringKeeper) notReady() string {
	if k.keeper.Ready() {
		return ""
	}
	return waitingForKeys
}

func (k *ringKeeper) spawn(ctx context.Context, tasks *background.Group) {
	tasks.Spawn(ctx, "keeper vault login", k.vault.Run)
	tasks.Spawn(ctx, "keeper", k.keeper.Run)
}
