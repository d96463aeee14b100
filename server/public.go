package server

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/net/netutil"

	"signet/internal/tlsutil"
	"signet/internal/waiting"
)

// maxConnections is how many connections the public listener has at most. Further callers wait in
// the kernel's queue, where they take no memory of this process.
const maxConnections = 8192

// connectionLimit returns how many connections the public listener may have, if the process may
// open fileLimit files. Each connection counts as an open file. So if fileLimit is low, the result
// is smaller than maxConnections: callers must leave enough files for connections to Vault and
// Redis, for probes, and for files on the disk.
func connectionLimit(fileLimit uint64) int {
	const (
		reserve = 256 // files for everything else
		least   = 64  // connections, even if they take a part of the reserve
	)
	if fileLimit >= maxConnections+reserve {
		return maxConnections
	}
	return max(least, int(fileLimit)-reserve)
}

// openFileLimit returns how many files the process may open.
func openFileLimit() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxUint64 // not known: connectionLimit then returns maxConnections
	}
	return limit.Cur
}

// listenPublic returns the server of the API. It has at most limit connections.
func (s *service) listenPublic(ctx context.Context, limit int) (*server, error) {
	settings := s.cfg.Listen
	public := newServer(s.api.Public(), s.logger)
	public.IdleTimeout = settings.IdleTimeout
	if settings.TLS.Cert != "" {
		tlsConfig, err := tlsutil.ServerConfig(settings.TLS.Cert, settings.TLS.Key, s.logger)
		if err != nil {
			return nil, fmt.Errorf("listen.tls: %w", err)
		}
		public.TLSConfig = tlsConfig
	}
	if err := public.listen(ctx, settings.Address, "listen.address"); err != nil {
		return nil, err
	}
	if limit < maxConnections {
		s.logger.WarnContext(ctx, "fewer connections than usual: the process may open few files", "connections", limit,
			"usual", maxConnections, "open_files", openFileLimit(), "remedy", "raise its limit of open files (RLIMIT_NOFILE)")
	}
	public.listener = netutil.LimitListener(public.listener, limit)
	return public, nil
}

// evictor closes idle connections of the public server if it has as many as it may have. Otherwise new callers would
// wait in the kernel's queue for up to listen.idle_timeout.
type evictor struct {
	server *server
	limit  int
	logger *slog.Logger
	full   prometheus.Gauge
	closed prometheus.Counter
}

func newEvictor(public *server, limit int, logger *slog.Logger, metrics prometheus.Registerer) *evictor {
	factory := promauto.With(metrics)
	return &evictor{
		server: public, limit: limit, logger: logger,
		full: factory.NewGauge(prometheus.GaugeOpts{
			Name: "signet_connections_full",
			Help: "1 if the public listener had as many connections as it may have within the last minute.",
		}),
		closed: factory.NewCounter(prometheus.CounterOpts{
			Name: "signet_connections_evicted_total",
			Help: "Idle connections that were closed to make room for new ones.",
		}),
	}
}

// Run makes room whenever all connections are taken, until ctx ends. It returns nil.
func (e *evictor) Run(ctx context.Context) error {
	var lastFull time.Time // zero = not within the last minute
	for waiting.Sleep(ctx, 100*time.Millisecond) {
		switch {
		case e.server.open.Load() >= int64(e.limit):
			if lastFull.IsZero() {
				e.full.Set(1)
				e.logger.WarnContext(ctx, "all connections are taken: idle ones are closed, and new callers wait while none is idle",
					"connections", e.limit, "remedy", "add replicas, or shorten listen.idle_timeout")
			}
			lastFull = time.Now()
			e.closeLongestIdle()
		case !lastFull.IsZero() && time.Since(lastFull) > time.Minute:
			lastFull = time.Time{}
			e.full.Set(0)
			e.logger.InfoContext(ctx, "there has been room for new connections for a minute")
		}
	}
	return nil
}

// closeLongestIdle closes up to an eighth of the connections. It spares new ones, and those that were used within the
// last second: a request that meets the closing fails, and few callers repeat a POST.
func (e *evictor) closeLongestIdle() {
	idle := e.server.idle()
	maps.DeleteFunc(idle, func(_ net.Conn, since time.Time) bool { return since.IsZero() || time.Since(since) < time.Second })
	longestFirst := slices.SortedFunc(maps.Keys(idle), func(a, b net.Conn) int { return idle[a].Compare(idle[b]) })
	for _, conn := range longestFirst[:min(len(idle), e.limit/8)] {
		if e.server.idleSince.CompareAndDelete(conn, idle[conn]) { // else a request has come meanwhile
			e.closed.Inc()
			go func() { _ = conn.Close() }() // TLS sends a last message, and may wait for the caller
		}
	}
}
