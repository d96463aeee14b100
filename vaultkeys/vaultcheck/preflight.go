package vaultcheck

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"signet/internal/finding"
	"signet/internal/wait"
	"signet/vaultkeys/transit"
)

// A Preflight checks a replica's Vault permissions once, in the background, when `signet serve`
// starts. It logs and counts its findings, but never delays or stops the service.
type Preflight struct {
	check    Config
	conn     transit.Vault
	logger   *slog.Logger
	findings *prometheus.GaugeVec
}

// preflightTimeout bounds a single attempt at the check. With many rings, an attempt sends
// several hundred sequential requests.
const preflightTimeout = 30 * time.Second

// NewPreflight returns a Preflight that runs the given check over the replica's own Vault
// connection.
func NewPreflight(check Config, conn transit.Vault, logger *slog.Logger, metrics prometheus.Registerer) *Preflight {
	check.Issuer = conn
	check.WithoutSignatures = true
	findings := prometheus.GaugeOpts{
		Name: "signet_vault_check_findings",
		Help: "Number of findings from the startup check of this replica's Vault permissions, by severity (fail, warn or unknown). There is always at least one finding with severity unknown, because a replica cannot list Vault's audit devices. The metric is absent until the check completes.",
	}
	return &Preflight{
		check:    check,
		conn:     conn,
		logger:   logger,
		findings: promauto.With(metrics).NewGaugeVec(findings, []string{"severity"}),
	}
}

// errNoLogin indicates that the replica has not logged in to Vault yet. It is logged only
// at debug level, because the connection already logs its own login failures.
var errNoLogin = errors.New("not logged in to Vault yet")

// Run retries the check with exponential backoff until an attempt completes. It returns an
// error only if ctx is done first.
func (p *Preflight) Run(ctx context.Context) error {
	backoff := time.Second
	for {
		report, err := p.try(ctx)
		if err == nil {
			p.report(ctx, report)
			return nil
		}
		p.logger.DebugContext(ctx, "vault check: attempt failed; retrying", "check", "vault", "error", err, "in", backoff.String())
		if !wait.Sleep(ctx, backoff) {
			return ctx.Err()
		}
		backoff = min(2*backoff, time.Minute)
	}
}

// try runs the check once. It returns errNoLogin if the replica has not logged in yet.
func (p *Preflight) try(ctx context.Context) (Report, error) {
	if p.conn.Logins() == 0 {
		return Report{}, errNoLogin
	}
	ctx, cancel := context.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	return Run(ctx, p.check)
}

// report logs the findings and updates the metric. It does not log the finding about
// unchecked audit devices, because only an operator can check those devices.
func (p *Preflight) report(ctx context.Context, report Report) {
	levels := map[finding.Severity]slog.Level{
		finding.Fail:    slog.LevelError,
		finding.Warn:    slog.LevelWarn,
		finding.Unknown: slog.LevelInfo,
	}

	logged := 0
	findings := map[finding.Severity]int{} // counts by severity
	for _, f := range report.Findings {
		findings[f.Severity]++
		if f.Where == AuditDevices {
			continue
		}
		logged++
		// The message includes f.Where, because f.Problem often has no subject.
		p.logger.Log(ctx, levels[f.Severity], "vault check: "+f.Where+": "+f.Problem, "check", "vault", "severity", string(f.Severity), "where", f.Where, "remedy", f.Remedy)
	}

	for severity := range levels {
		p.findings.WithLabelValues(string(severity)).Set(float64(findings[severity]))
	}
	p.logger.InfoContext(ctx, "vault check done", "passed", report.Passed, "findings", logged)
}
