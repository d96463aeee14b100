package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"signet/config"
	"signet/internal/finding"
	"signet/internal/wait"
)

// certificates reads every certificate and CA bundle that the replica uses.
func (s *service) certificates() config.Certificates {
	return s.cfg.Certificates(s.registry.CAFiles()...)
}

func (s *service) certificatesToRenew(now time.Time) []finding.Finding {
	return s.certificates().ToRenew(now)
}

// A certificateMonitor logs problems with certificate files. For certificates that are due
// for renewal, it also sets a metric, which is shown on the /status page.
type certificateMonitor struct {
	read   func() config.Certificates
	logger *slog.Logger
	due    prometheus.Gauge
}

// newCertificateMonitor returns a monitor for the certificates that read returns. Call Run to
// start it.
func newCertificateMonitor(read func() config.Certificates, logger *slog.Logger, metrics prometheus.Registerer) *certificateMonitor {
	return &certificateMonitor{
		read:   read,
		logger: logger,
		due: promauto.With(metrics).NewGauge(prometheus.GaugeOpts{
			Name: "signet_certificate_renewal_due",
			Help: "1 if one of this process's certificates is not yet valid, or if a certificate or the last CA of a bundle has expired or will expire within a week or a tenth of its lifetime, whichever is shorter. The log names the file.",
		}),
	}
}

// certificateInterval is how often a certificateMonitor reads the files.
const certificateInterval = 10 * time.Second

// Run checks the certificates until ctx is done.
func (m *certificateMonitor) Run(ctx context.Context) error {
	renewal := wait.Outage{
		FailureMessage:  "a certificate is about to expire, has expired or is not yet valid",
		RecoveryMessage: "all certificates are valid, and none is about to expire",
		Severe:          true,
	}
	files := wait.Outage{
		FailureMessage:  "a certificate file is wholly or partly unusable",
		RecoveryMessage: "all certificate files are usable",
	}

	for {
		all := m.read()
		toRenew := all.ToRenew(time.Now())
		m.due.Set(float64(min(len(toRenew), 1)))
		m.log(&renewal, toRenew)
		m.log(&files, all.Problems())
		if !wait.Sleep(ctx, certificateInterval) {
			return nil
		}
	}
}

// log logs the findings if they differ from the previous ones, as they do when a certificate
// that was due expires.
func (m *certificateMonitor) log(outage *wait.Outage, findings []finding.Finding) {
	var errs []error
	for _, f := range findings {
		errs = append(errs, errors.New(f.Text()))
	}
	err := errors.Join(errs...)
	outage.LogCause(m.logger, err, fmt.Sprint(err))
}
