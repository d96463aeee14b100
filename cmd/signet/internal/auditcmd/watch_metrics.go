package auditcmd

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"signet/auditor/ledger"
	"signet/auditor/watch"
)

// watchMetrics serves the result of the last round. It is safe for concurrent use.
type watchMetrics struct {
	started time.Time
	current atomic.Pointer[prometheus.Registry] // replaced whole, so that a scrape misses no alarm
}

func (m *watchMetrics) set(s *watch.State, days []*ledger.Day) {
	registry := prometheus.NewRegistry()
	factory := promauto.With(registry)

	factory.NewGauge(prometheus.GaugeOpts{
		Name: "signet_audit_watched_until_timestamp_seconds",
		Help: "The time up to which the watch has compared the logs, and knows of no missing line.",
	}).Set(float64(cmp.Or(s.WatchedUntil(), s.Start, m.started).Unix()))

	alarms := factory.NewGaugeVec(prometheus.GaugeOpts{
		Name: "signet_audit_alarms",
		Help: "Alarms that have not been accepted, up to 20 in each series, by level: misuse, unexplained.",
	}, []string{"level", "kind", "sender"})
	for _, a := range s.Paging() {
		alarms.WithLabelValues(string(a.Level), string(a.Kind), strings.ToValidUTF8(senderOf(&a), "?")).Inc()
	}

	open := factory.NewGaugeVec(prometheus.GaugeOpts{
		Name: "signet_audit_open_days",
		Help: "Days that the nightly job has not closed, by whether they have shown misuse.",
	}, []string{"misuse"})
	open.WithLabelValues("false")
	open.WithLabelValues("true")
	for _, d := range openDays(days) {
		open.WithLabelValues(strconv.FormatBool(d.HasMisuse())).Inc()
	}

	m.current.Store(registry)
}

// serve serves /metrics until stop is called. The address "off" serves nothing.
func (m *watchMetrics) serve(ctx context.Context, address string) (stop func(), err error) {
	if address == "off" {
		return func() {}, nil
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		promhttp.HandlerFor(m.current.Load(), promhttp.HandlerOpts{}).ServeHTTP(w, r)
	})
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute}
	go server.Serve(listener) //nolint:errcheck // Prometheus reports a target that is down
	return func() { _ = server.Close() }, nil
}
