package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// handshakeLogInterval is the shortest time between two log lines about one listener's
// failed handshakes. Anyone who can connect can cause such a failure.
const handshakeLogInterval = 10 * time.Second

// A handshakeMonitor counts and logs the failed TLS handshakes of one listener, which never
// reach the access log.
type handshakeMonitor struct {
	logger   *slog.Logger
	failures prometheus.Counter
	now      func() time.Time

	mu         sync.Mutex
	loggedAt   time.Time
	suppressed int // failures since loggedAt
}

func newHandshakeMonitor(listener string, logger *slog.Logger, metrics prometheus.Registerer) *handshakeMonitor {
	return &handshakeMonitor{
		logger: logger.With("listener", listener),
		now:    time.Now,
		failures: promauto.With(metrics).NewCounter(prometheus.CounterOpts{
			Name:        "signet_tls_handshake_failures_total",
			Help:        "Failed TLS handshakes, by listener (public, mtls). Connections that send no data, such as TCP health checks, are not counted.",
			ConstLabels: prometheus.Labels{"listener": listener},
		}),
	}
}

// watch returns an http.Server.ConnState function that calls next, and inspects each
// connection when it closes. The connections must come from [connectionSlots.limit].
func (m *handshakeMonitor) watch(ctx context.Context, next func(net.Conn, http.ConnState)) func(net.Conn, http.ConnState) {
	ctx = context.WithoutCancel(ctx) // the listener outlives ctx while it drains
	return func(conn net.Conn, state http.ConnState) {
		if tlsConn, ok := conn.(*tls.Conn); ok && state == http.StateClosed {
			m.inspect(ctx, tlsConn)
		}
		next(conn, state)
	}
}

func (m *handshakeMonitor) inspect(ctx context.Context, conn *tls.Conn) {
	if raw, ok := conn.NetConn().(*limitedConn); !ok || !raw.received.Load() {
		return
	}
	// The handshake has already run, so this call only returns its result.
	err := conn.HandshakeContext(ctx)
	if err == nil || errors.Is(err, net.ErrClosed) { // closed by this process at shutdown
		return
	}
	m.failures.Inc()
	if suppressed, ok := m.allowLog(); ok {
		m.logger.WarnContext(ctx, "TLS handshake failed", "remote", conn.RemoteAddr().String(), "error", handshakeCause(err), "suppressed", suppressed)
	}
}

// allowLog reports whether a failure may be logged now. If so, it also returns the number
// of failures that were not logged since the previous line.
func (m *handshakeMonitor) allowLog() (suppressed int, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	if now.Sub(m.loggedAt) < handshakeLogInterval {
		m.suppressed++
		return 0, false
	}
	suppressed, m.suppressed, m.loggedAt = m.suppressed, 0, now
	return suppressed, true
}

// handshakeCause describes a handshake error.
func handshakeCause(err error) string {
	// Conn is set only if the very first bytes were not TLS.
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && record.Conn != nil {
		switch string(record.RecordHeader[:]) {
		case "PROXY", "\r\n\r\n\x00": // versions 1 and 2
			return "the peer sent a PROXY protocol header, which Signet does not support; disable the PROXY protocol in the load balancer"
		}
		return "the peer did not start a TLS handshake; check that it uses an https URL"
	}
	return fmt.Sprintf("%.300v", err) // the text may quote what the peer sent
}
