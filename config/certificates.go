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
	"signet/internal/waiting"
)

// certificateFiles are the files of a certificate that this service shows to others.
type certificateFiles struct {
	at        strictyaml.Position // the place of the setting
	cert, key string
}

// CertificatesToRenew returns a warning for each certificate of this service that others refuse at the
// time now, or soon will. Certificates that cannot be read are left out: see [Config.CheckFiles].
func (c *Config) CertificatesToRenew(now time.Time) (found []finding.Finding) {
	for _, files := range c.certificates {
		pair, err := tlsutil.LoadPair(files.cert, files.key)
		if err != nil {
			continue
		}
		if problem := validity(pair.Leaf, now); problem != "" {
			found = append(found, files.at.Finding(finding.Warn, files.cert+" "+problem, "renew it; a restart is not needed"))
		}
	}
	return found
}

// validity returns what is wrong with the dates of a certificate; "" = nothing. A certificate must be
// renewed before a tenth of its life is left, or a week if that is shorter. ACME clients renew much earlier.
func validity(c *x509.Certificate, now time.Time) string {
	tenth := c.NotAfter.Sub(c.NotBefore) / 10
	switch {
	case now.Before(c.NotBefore):
		return "is not valid before " + c.NotBefore.UTC().Format(time.RFC3339)
	case now.After(c.NotAfter):
		return "has ended at " + c.NotAfter.UTC().Format(time.RFC3339)
	case c.NotAfter.Sub(now) < min(tenth, 7*24*time.Hour):
		return "ends at " + c.NotAfter.UTC().Format(time.RFC3339)
	}
	return ""
}

// CertificateMonitor tells the operator when a certificate of this service was not renewed in time: by the
// log and by a metric, which the page /status shows too.
type CertificateMonitor struct {
	cfg    *Config
	logger *slog.Logger
	due    prometheus.Gauge
}

// NewCertificateMonitor returns a watch for the certificates of a configuration. It looks at none before Run.
func NewCertificateMonitor(c *Config, logger *slog.Logger, metrics prometheus.Registerer) *CertificateMonitor {
	return &CertificateMonitor{cfg: c, logger: logger, due: promauto.With(metrics).NewGauge(prometheus.GaugeOpts{
		Name: "signet_certificate_renewal_due",
		Help: "1 while a certificate of this process has ended or soon ends: less than a tenth of its life is left, or a week. The log says which.",
	})}
}

// Run checks the certificates every minute until ctx ends.
func (w *CertificateMonitor) Run(ctx context.Context) error {
	notice := waiting.Outage{
		FailureMessage:  "a certificate was not renewed in time",
		RecoveryMessage: "all certificates are renewed",
		Severe:          true,
	}
	for {
		err := strictyaml.NewError(w.cfg.path, w.cfg.CertificatesToRenew(time.Now()))
		due := 0.0
		if err != nil {
			due = 1
		}
		w.due.Set(due)
		notice.LogCause(w.logger, err, fmt.Sprint(err)) // the text changes, and is logged again, once the certificate has ended
		if !waiting.Sleep(ctx, time.Minute) {
			return nil
		}
	}
}
