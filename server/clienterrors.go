package server

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// clientConfigErrors exposes the errors from [clients.Registry.Errors] on the /status page
// and as a Prometheus metric. It includes each error's location, so that alerts can be
// routed to the team that owns the file.
type clientConfigErrors func() []error

// maxClientErrors limits the number of errors shown on /status and the cardinality of the
// metric.
const maxClientErrors = 10

// findings returns the first maxClientErrors errors as findings. The Where field of each
// finding identifies the file, line and client.
func (errs clientConfigErrors) findings() (found []finding.Finding) {
	for _, err := range errs() {
		verr, hasViolations := errors.AsType[*strictyaml.Error](err)
		if !hasViolations {
			found = append(found, readErrorFinding(err))
			continue
		}
		for _, violation := range verr.Violations {
			found = append(found, violation.In(filepath.Base(verr.Path)))
		}
	}
	return found[:min(len(found), maxClientErrors)]
}

func readErrorFinding(err error) finding.Finding {
	where := "clients.file"
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		where = filepath.Base(pathErr.Path)
	}
	return finding.Finding{Where: where, Problem: err.Error()}
}

var clientErrorDesc = prometheus.NewDesc("signet_clients_mistake_info",
	"Always 1, with one series for each place in the client files that has an error (first 10 errors only). The place label gives the file, line and client.", []string{"place"}, nil)

func (clientConfigErrors) Describe(ch chan<- *prometheus.Desc) { ch <- clientErrorDesc }

func (errs clientConfigErrors) Collect(ch chan<- prometheus.Metric) {
	locations := map[string]bool{} // one location may have several errors, but series must be unique
	for _, f := range errs.findings() {
		locations[strings.ToValidUTF8(f.Where, "?")] = true
	}
	for location := range locations {
		ch <- prometheus.MustNewConstMetric(clientErrorDesc, prometheus.GaugeValue, 1, location)
	}
}
