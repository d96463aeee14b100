// Package server is the process that `signet serve` runs, and the keeper that runs in it or by itself. service.go
// connects a replica's parts, and run.go starts and ends them. keys.go reads the keys and keeps them fresh.
// server.go has an HTTP server, and public.go its limit of connections.
package server

import (
	"context"
	"log/slog"
	"runtime"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"signet/config"
	"signet/internal/background"
	"signet/internal/redisstate"
	"signet/server/connect"
)

// process has the parts that both a replica and a keeper by itself need.
type process struct {
	cfg     *config.Config
	version string // of Signet
	logger  *slog.Logger
	metrics *prometheus.Registry
	work    *background.Group

	// Made by connectRedis.
	redis  redisstate.Client
	shared *redisstate.State // what replicas share in Redis, except sessions
}

func newProcess(cfg *config.Config, version string, logger *slog.Logger) *process {
	return &process{cfg: cfg, version: version, logger: logger, metrics: newMetrics(version), work: background.New()}
}

// newMetrics returns a registry with the metrics of every Go process, and the version of this one.
func newMetrics(version string) *prometheus.Registry {
	metrics := prometheus.NewRegistry()
	number, commit, _ := strings.Cut(version, "+")
	build := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "signet_build_info",
		Help:        "Always 1. The labels say which Signet this is, and which Go has built it.",
		ConstLabels: prometheus.Labels{"version": number, "revision": commit, "goversion": runtime.Version()},
	}, func() float64 { return 1 })
	metrics.MustRegister(build, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return metrics
}

// loginMetrics adds a label to the metrics of a connection to Vault, so that a process can have several:
// the issuer's and the keeper's.
func (p *process) loginMetrics(login string) prometheus.Registerer {
	return prometheus.WrapRegistererWith(prometheus.Labels{"login": login}, p.metrics)
}

func (p *process) connectRedis() error {
	client, err := connect.Redis(p.cfg.Redis, p.logger)
	if err != nil {
		return err
	}
	p.redis = client
	p.shared = connect.SharedState(p.cfg, client, p.logger)
	return nil
}

// spawnWarnings starts the parts that tell the operator when a certificate was not renewed, or Redis is set up wrongly.
func (p *process) spawnWarnings(ctx context.Context) {
	p.work.Spawn(ctx, "look at certificates", config.NewCertificateMonitor(p.cfg, p.logger, p.metrics).Run)
	p.work.Spawn(ctx, "look at redis", func(ctx context.Context) error {
		return redisstate.LogFindings(ctx, p.redis, connect.RedisCheck(p.cfg), p.logger)
	})
}
