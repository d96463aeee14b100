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

// certificateFiles holds the file paths of a certificate that Signet presents to its peers,
// along with the position of that setting in the configuration.
type certificateFiles struct {
	pos       strictyaml.Position
	cert, key string
}

// CertificatesToRenew returns a warning for each of Signet's certificates that, at the
// given time, is invalid or about to expire. It skips unreadable files, because
// [Config.CheckFiles] reports those.
func (c *Config) CertificatesToRenew(now time.Time) (findings []finding.Finding) {
	for _, files := range c.certificates {
		pair, err := tlsutil.LoadPair(files.cert, files.key)
		if err != nil {
			continue
		}
		if problem, remedy := validityProblem(pair.Leaf, now); problem != "" {
			findings = append(findings, files.pos.Finding(finding.Warn, files.cert+" "+problem, remedy))
		}
	}
	return findings
}

// validityProblem returns a problem and a remedy if c is invalid or due for renewal. Renewal
// is due one week before expiry or when a tenth of the certificate's lifetime remains,
// whichever is later. ACME clients normally renew much earlier.
func validityProblem(c *x509.Certificate, now time.Time) (problem, remedy string) {
	const renew = "renew the certificate; no restart is needed"
	tenthOfLifetime := c.NotAfter.Sub(c.NotBefore) / 10
	switch {
	case now.Before(c.NotBefore):
		return "is not valid before " + c.NotBefore.UTC().Format(time.RFC3339), "check this host's clock, or install a certificate that is already valid"
	case now.After(c.NotAfter):
		return "expired at " + c.NotAfter.UTC().Format(time.RFC3339), renew
	case c.NotAfter.Sub(now) < min(tenthOfLifetime, 7*24*time.Hour):
		return "expires at " + c.NotAfter.UTC().Format(time.RFC3339), renew
	}
	return "", ""
}

// A CertificateMonitor reports certificates that are due for renewal. It logs them and sets
// a metric, which is also shown on the /status page.
type CertificateMonitor struct {
	cfg    *Config
	logger *slog.Logger
	due    prometheus.Gauge
}

// NewCertificateMonitor returns a monitor for the certificates in c. Call Run to start it.
func NewCertificateMonitor(c *Config, logger *slog.Logger, metrics prometheus.Registerer) *CertificateMonitor {
	return &CertificateMonitor{cfg: c, logger: logger, due: promauto.With(metrics).NewGauge(prometheus.GaugeOpts{
		Name: "signet_certificate_renewal_due",
		Help: "1 if one of this process's certificates is not yet valid, has expired, or will expire within a week or a tenth of its lifetime, whichever is shorter. The log names the certificate.",
	})}
}

// Run checks the certificates every minute until ctx is done.
func (m *CertificateMonitor) Run(ctx context.Context) error {
	outage := wait.Outage{
		FailureMessage:  "a certificate is about to expire, has expired or is not yet valid",
		RecoveryMessage: "all certificates are valid, and none is about to expire",
		Severe:          true,
	}
	for {
		err := strictyaml.NewError(m.cfg.path, m.cfg.CertificatesToRenew(time.Now()))
		due := 0.0
		if err != nil {
			due = 1
		}
		m.due.Set(due)
		// The error text changes when a certificate expires, which makes LogCause log the
		// problem again.
		outage.LogCause(m.logger, err, fmt.Sprint(err))
		if !wait.Sleep(ctx, time.Minute) {
			return nil
		}
	}
}
