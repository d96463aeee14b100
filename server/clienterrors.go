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

// clientConfigErrors exposes the errors from [clients.Registry.Errors] to /status and
// Prometheus. It includes each error's location, so that alerts can be routed to the team that
// owns the file.
type clientConfigErrors func() []error

// maxClientErrors limits the rows on /status and the metric's cardinality.
const maxClientErrors = 10

// first returns up to maxClientErrors errors, with file, line and client in Where.
func (errs clientConfigErrors) first() (found []finding.Finding) {
	for _, err := range errs() {
		verr, hasViolations := errors.AsType[*strictyaml.Error](err)
		if !hasViolations {
			found = append(found, unreadable(err))
			continue
		}
		for _, violation := range verr.Violations {
			found = append(found, violation.In(filepath.Base(verr.Path)))
		}
	}
	return found[:min(len(found), maxClientErrors)]
}

func unreadable(err error) finding.Finding {
	where := "clients.file"
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		where = filepath.Base(pathErr.Path)
	}
	return finding.Finding{Where: where, Problem: err.Error()}
}

var clientErrorDesc = prometheus.NewDesc("signet_clients_mistake_info",
	"1 for each of the first errors in the client files. The place label gives the file, line and client.", []string{"place"}, nil)

func (clientConfigErrors) Describe(ch chan<- *prometheus.Desc) { ch <- clientErrorDesc }

func (errs clientConfigErrors) Collect(ch chan<- prometheus.Metric) {
	locations := map[string]bool{} // one location may have several errors, but series must be unique
	for _, f := range errs.first() {
		locations[strings.ToValidUTF8(f.Where, "?")] = true
	}
	for location := range locations {
		ch <- prometheus.MustNewConstMetric(clientErrorDesc, prometheus.GaugeValue, 1, location)
	}
}
