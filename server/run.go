package server

import (
	"context"
	"crypto/fips140"
	"errors"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"signet/admin/vaultcheck"
	"signet/config"
	"signet/server/connect"
	"signet/vaultkeys/keeper"
)

// gcPercent is the value of GOGC: how far the heap grows between two runs of the garbage collector,
// in percent of the memory in use. With Go's default of 100, garbage collection takes a tenth of
// the CPU time that a token costs. With 200 it takes less, and a replica with 512 connections stays
// below 100 MB. Values of 400 and 800 need far more memory, and save hardly more CPU time.
const gcPercent = 200

// Serve runs a replica until ctx ends. version is Signet's. stdout takes the issuance records, if audit.stdout is on.
func Serve(ctx context.Context, cfg *config.Config, version string, stdout io.Writer, logger *slog.Logger) error {
	if os.Getenv("GOGC") == "" { // otherwise the operator's own setting applies
		debug.SetGCPercent(gcPercent)
	}
	// The heap may use 80 % of the container's memory. The rest is for the stacks of goroutines and
	// for what the kernel counts. Without a limit, the heap would double when clients.yaml is read
	// again, and could need more memory than the container has.
	if _, err := memlimit.Set(memlimit.WithRatio(0.8)); err != nil {
		logger.WarnContext(ctx, "not knowing how much memory there is, the garbage collector sets itself no limit", "error", err, "remedy", "set GOMEMLIMIT")
	}
	module := "off"
	if fips140.Enabled() {
		module = fips140.Version()
	}
	logger.InfoContext(ctx, "starting", "build", version, "fips140", module, "issuer", cfg.Issuer, "pid", os.Getpid())
	if note := cfg.PlainHTTPWarning(); note != "" {
		logger.InfoContext(ctx, note)
	}
	for _, w := range cfg.Warnings() {
		logger.WarnContext(ctx, w.Where+": "+w.Problem, "remedy", w.Remedy)
	}
	s := &service{process: newProcess(cfg, version, logger)}
	if err := s.openJournal(stdout); err != nil { // first, for all other parts write records
		return err
	}
	defer s.closeRecords(ctx) // also if the start fails: without a stop record, auditors read a crash
	if err := s.assemble(); err != nil {
		return err
	}
	return s.run(ctx)
}

func (s *service) run(ctx context.Context) error {
	limit := connectionLimit(openFileLimit())
	public, err := s.listenPublic(ctx, limit)
	if err != nil {
		return err
	}
	ops := newServer(s.api.Ops(), s.logger)
	if err := ops.listen(ctx, s.cfg.Ops.Address, "ops.address"); err != nil {
		return errors.Join(err, public.listener.Close())
	}
	// The background work has a context of its own, which ends after the last request. Until then,
	// requests need the connection to Vault, and the keys that the background work reads there.
	workCtx, endWork := context.WithCancel(context.WithoutCancel(ctx))
	defer endWork()
	s.spawnBackground(workCtx)
	s.work.Spawn(workCtx, "room for connections", newEvictor(public, limit, s.logger, s.metrics).Run)
	s.work.Spawn(workCtx, "public listener", func(ctx context.Context) error {
		s.awaitKeys(ctx)
		return public.serve(ctx)
	})
	s.work.Spawn(workCtx, "ops listener", ops.serve)
	s.logger.InfoContext(ctx, "listening", "public", public.listener.Addr().String(), "ops", ops.listener.Addr().String())

	select {
	case <-ctx.Done():
		s.drain(workCtx, public, ops)
	case err = <-s.work.Failed(): // run returns this error, so the errors of Close do not matter
		_ = public.Close()
		_ = ops.Close()
	}
	s.finish(workCtx, endWork)
	return err
}

// spawnBackground starts the background work of a replica. Most of these parts read keys, clients
// or credentials again and again.
//
// The keeper of the key rings runs in this process if the configuration has a section keeper, and otherwise in
// another process.
func (s *service) spawnBackground(ctx context.Context) {
	s.work.Spawn(ctx, "look for standstills", s.standstill.Run)
	s.work.Spawn(ctx, "vault login", s.vault.Run)
	s.work.Spawn(ctx, "clients", s.registry.Run)
	s.work.Spawn(ctx, "issuance records", s.journal.Run)
	s.work.Spawn(ctx, "reopening of the issuance records", s.reopenRecords)
	s.work.Spawn(ctx, "repeats of logouts", s.api.RetryLogouts)
	s.work.Spawn(ctx, "counts by kid", s.usage.Run)
	s.work.Spawn(ctx, "last uses of clients", s.shared.ClientUses.Run)
	s.work.Spawn(ctx, "history of the status page", s.status.Run)
	s.work.Spawn(ctx, "key rings", s.runRings)
	s.work.Spawn(ctx, "refresh token key", s.runMACKeys)
	s.work.Spawn(ctx, "keys of JWTs", func(ctx context.Context) error { return s.profiles.Run(ctx, s.cfg.Keys.RefreshInterval) })
	s.work.Spawn(ctx, "key cache", s.cache.Run)
	s.work.Spawn(ctx, "record of published keys", s.notePublished)
	s.work.Spawn(ctx, "vault check", vaultcheck.NewPreflight(connect.VaultCheck(s.cfg), s.vault, s.logger, s.metrics).Run)
	s.work.Spawn(ctx, "redis canary", func(ctx context.Context) error { return s.redisCanary.Run(ctx, s.cfg.Keys.RefreshInterval, s.logger) })
	s.spawnWarnings(ctx)
	if s.keeper != nil {
		s.keeper.spawn(ctx, s.work)
		return
	}
	s.work.Spawn(ctx, "look for a keeper", func(ctx context.Context) error {
		return keeper.WarnIfAbsent(ctx, s.shared.HasKeeper, s.logger)
	})
}

// drain goes on serving for the time of listen.drain. Meanwhile /readyz fails, so that load
// balancers send new requests to other replicas. Then drain refuses new requests, and waits for
// those under way.
//
// A signal cannot interrupt time.Sleep. But a second signal ends the process at once.
func (s *service) drain(ctx context.Context, servers ...*server) {
	s.logger.InfoContext(ctx, "draining", "for", s.cfg.Listen.Drain.String())
	s.api.Drain()
	time.Sleep(s.cfg.Listen.Drain)
	// Each request under way ends by its own deadline. Shutdown waits a second longer.
	ctx, cancel := context.WithTimeout(ctx, config.RequestDeadline+time.Second)
	defer cancel()
	for _, server := range servers {
		if err := server.Shutdown(ctx); err != nil {
			s.logger.WarnContext(ctx, "some requests did not end in time", "error", err)
		}
	}
}

// finishTimeout is how long the end of the process waits for the signing queue.
const finishTimeout = 5 * time.Second

// finish is called after the last request. It ends what requests needed: the signing queue, the
// background work, and the connection to Redis.
func (s *service) finish(ctx context.Context, endWork context.CancelFunc) {
	closing, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	if err := s.queue.Close(closing); err != nil {
		s.logger.WarnContext(ctx, "signatures were still under way", "error", err)
	}
	endWork()
	s.work.Wait(ctx, s.logger)
	if err := s.redis.Close(); err != nil {
		s.logger.WarnContext(ctx, "closing redis", "error", err)
	}
	s.logger.InfoContext(ctx, "stopped")
}
