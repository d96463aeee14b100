package config

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"signet/internal/finding"
	"signet/internal/strictyaml"
	"signet/internal/tlsutil"
	"signet/internal/wait"
)

// certificateFiles locates a certificate that Signet presents to its peers.
type certificateFiles struct {
	at        strictyaml.Position
	cert, key string
}

// CertificatesToRenew returns a warning for each of Signet's certificates that is invalid or
// about to expire at the given time. It skips unreadable files, which [Config.CheckFiles]
// reports.
func (c *Config) CertificatesToRenew(now time.Time) (found []finding.Finding) {
	for _, files := range c.certificates {
		pair, err := tlsutil.LoadPair(files.cert, files.key)
		if err != nil {
			continue
		}
		if problem := validityProblem(pair.Leaf, now); problem != "" {
			found = append(found, files.at.Finding(finding.Warn, files.cert+" "+problem, "renew the certificate; no restart is needed"))
		}
	}
	return found
}

// validityProblem describes why c needs renewal, or returns "". Renewal is due once less than a
// tenth of the certificate's lifetime and less than a week remain. ACME clients renew much
// earlier.
func validityProblem(c *x509.Certificate, now time.Time) string {
	tenth := c.NotAfter.Sub(c.NotBefore) / 10
	switch {
	case now.Before(c.NotBefore):
		return "is not valid before " + c.NotBefore.UTC().Format(time.RFC3339)
	case now.After(c.NotAfter):
		return "expired at " + c.NotAfter.UTC().Format(time.RFC3339)
	case c.NotAfter.Sub(now) < min(tenth, 7*24*time.Hour):
		return "expires at " + c.NotAfter.UTC().Format(time.RFC3339)
	}
	return ""
}

// A CertificateMonitor reports certificates that are due for renewal, in the log and in a
// metric that /status also shows.
type CertificateMonitor struct {
	cfg    *Config
	logger *slog.Logger
	due    prometheus.Gauge
}

// NewCertificateMonitor returns a monitor for the certificates in c. Call Run to start it.
func NewCertificateMonitor(c *Config, logger *slog.Logger, metrics prometheus.Registerer) *CertificateMonitor {
	return &CertificateMonitor{cfg: c, logger: logger, due: promauto.With(metrics).NewGauge(prometheus.GaugeOpts{
		Name: "signet_certificate_renewal_due",
		Help: "1 if one of this process's certificates has expired or has less than a tenth of its lifetime (at most a week) left. The log names the certificate.",
	})}
}

// Run checks the certificates every minute until ctx is done.
func (m *CertificateMonitor) Run(ctx context.Context) error {
	outage := wait.Outage{
		FailureMessage:  "certificate renewal is overdue",
		RecoveryMessage: "all certificates are renewed",
		Severe:          true,
	}
	for {
		err := strictyaml.NewError(m.cfg.path, m.cfg.CertificatesToRenew(time.Now()))
		due := 0.0
		if err != nil {
			due = 1
		}
		m.due.Set(due)
		outage.LogCause(m.logger, err, fmt.Sprint(err)) // logs again on expiry, when the text changes
		if !wait.Sleep(ctx, time.Minute) {
			return nil
		}
	}
}
