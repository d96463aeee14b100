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

// clientMistakes is [clients.Registry.Errors]. It tells /status and Prometheus where the clients' files are wrong, so
// that an alert reaches the team that can mend it.
type clientMistakes func() []error

// maxMistakes limits the lines of /status, and the series of the metric.
const maxMistakes = 10

// first returns the first mistakes. Where has the file, the line and the client of each.
func (refused clientMistakes) first() (found []finding.Finding) {
	for _, err := range refused() {
		file, hasViolations := errors.AsType[*strictyaml.Error](err)
		if !hasViolations {
			found = append(found, unreadable(err))
			continue
		}
		for _, violation := range file.Violations {
			found = append(found, violation.In(filepath.Base(file.Path)))
		}
	}
	return found[:min(len(found), maxMistakes)]
}

func unreadable(err error) finding.Finding {
	where := "clients.file"
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		where = filepath.Base(failure.Path)
	}
	return finding.Finding{Where: where, Problem: err.Error()}
}

var mistakeMetric = prometheus.NewDesc("signet_clients_mistake_info",
	"1 for each of the first mistakes in the clients' files. The label has file, line and client.", []string{"place"}, nil)

func (clientMistakes) Describe(ch chan<- *prometheus.Desc) { ch <- mistakeMetric }

func (refused clientMistakes) Collect(ch chan<- prometheus.Metric) {
	places := map[string]bool{} // a place may have several mistakes, and a series must not come twice
	for _, mistake := range refused.first() {
		places[strings.ToValidUTF8(mistake.Where, "?")] = true
	}
	for place := range places {
		ch <- prometheus.MustNewConstMetric(mistakeMetric, prometheus.GaugeValue, 1, place)
	}
}
