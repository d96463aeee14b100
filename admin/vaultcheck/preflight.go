package vaultcheck

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"signet/internal/finding"
	"signet/internal/waiting"
	"signet/vaultkeys/transit"
)

// Preflight checks whether a replica has the rights in Vault that it needs. It runs once, in the
// background of `signet serve`. It logs and counts its findings, but neither delays nor ends the
// service.
type Preflight struct {
	check    Config
	conn     transit.Vault
	logger   *slog.Logger
	findings *prometheus.GaugeVec
}

// preflightTimeout is the time for all requests of one try together. With many rings, a try sends
// some hundred requests, one after the other.
const preflightTimeout = 30 * time.Second

// NewPreflight returns a preflight that makes the given check with the replica's own connection.
func NewPreflight(check Config, conn transit.Vault, logger *slog.Logger, metrics prometheus.Registerer) *Preflight {
	check.Issuer = conn
	check.WithoutSignatures = true
	findings := prometheus.GaugeOpts{
		Name: "signet_vault_check_findings",
		Help: "What the check of the issuer's rights in Vault found at start, by severity: fail, warn, unknown (at least 1, for the issuer may not see audit devices); absent until it is done.",
	}
	return &Preflight{
		check:    check,
		conn:     conn,
		logger:   logger,
		findings: promauto.With(metrics).NewGaugeVec(findings, []string{"severity"}),
	}
}

// errNoLogin is logged at the level debug only: the connection itself logs why it could not log in.
var errNoLogin = errors.New("there was no login yet")

// Run repeats the check until Vault has answered all requests, with longer and longer pauses. It
// returns an error only if ctx ends before that.
func (p *Preflight) Run(ctx context.Context) error {
	pause := time.Second
	for {
		report, err := p.try(ctx)
		if err == nil {
			p.report(ctx, report)
			return nil
		}
		p.logger.DebugContext(ctx, "vault check: not possible yet", "error", err, "in", pause.String())
		if !waiting.Sleep(ctx, pause) {
			return ctx.Err()
		}
		pause = min(2*pause, time.Minute)
	}
}

// try checks once. It returns errNoLogin if the replica has not logged in yet.
func (p *Preflight) try(ctx context.Context) (Report, error) {
	if p.conn.Logins() == 0 {
		return Report{}, errNoLogin
	}
	ctx, cancel := context.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	return Run(ctx, p.check)
}

// report logs the findings, and sets the metric. It does not log that the audit devices were not checked: only an
// operator may see them, so no service could follow the remedy.
func (p *Preflight) report(ctx context.Context, report Report) {
	levels := map[finding.Severity]slog.Level{
		finding.Fail:    slog.LevelError,
		finding.Warn:    slog.LevelWarn,
		finding.Unknown: slog.LevelInfo,
	}
	logged := 0
	findings := map[finding.Severity]int{} // how many there are of each severity
	for _, f := range report.Findings {
		findings[f.Severity]++
		if f.Where == AuditDevices {
			continue
		}
		logged++
		p.logger.Log(ctx, levels[f.Severity], "vault check: "+f.Problem, "severity", string(f.Severity), "where", f.Where, "remedy", f.Remedy)
	}
	for severity := range levels {
		p.findings.WithLabelValues(string(severity)).Set(float64(findings[severity]))
	}
	p.logger.InfoContext(ctx, "vault check done", "passed", report.Passed, "findings", logged)
}
