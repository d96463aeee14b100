// Package loadgen measures the throughput and latency of an HTTP/1.1 server under
// closed-loop load: each persistent connection sends its next request as soon as it
// receives a response.
//
// The generator shares a machine with the server, so its CPU cost must be low and
// independent of the server under test. It therefore writes pre-encoded requests and parses
// only the status and body of each response.
package loadgen

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Config configures a run.
type Config struct {
	// Addr is the server's host:port.
	Addr string
	// OtherAddrs lists further servers. The connections are spread evenly over all servers.
	OtherAddrs []string
	// TLS enables TLS if it is not nil. Handshakes complete before the warm-up.
	TLS *tls.Config
	// Connections is the number of concurrent connections.
	Connections int
	// NewCaller is called once per connection.
	NewCaller func() Caller
	// Warmup is how long a run waits before it counts responses. Duration is the length of
	// the measured period that follows.
	Warmup, Duration time.Duration
	// OnBoundary is called twice: when the measured period starts and when it ends.
	OnBoundary func()
}

// A Caller returns the next encoded request to send on its connection. The resp argument is
// the body of the previous response, or nil on the first call. The contents of resp are
// valid only during the call.
type Caller func(resp []byte) (request []byte, err error)

// A Result describes the responses that arrived during the measured period.
type Result struct {
	// Responses is the number of successful (200) responses, and Rate is that number per
	// second.
	Responses int
	Rate      float64
	// Rejected is the number of 503 responses, including those received during the warm-up.
	Rejected int
	// P50, P99 and P999 are latency percentiles.
	P50, P99, P999 time.Duration
}

// drainTimeout bounds the wait for outstanding responses after the measured period ends.
const drainTimeout = 30 * time.Second

// Run puts a server under load and returns the measurements. A response is counted if it
// arrives during the measured period, even if its request was sent during the warm-up.
func Run(ctx context.Context, cfg Config) (Result, error) {
	conns := make([]*conn, cfg.Connections)
	addrs := append([]string{cfg.Addr}, cfg.OtherAddrs...)
	for i := range conns {
		c, err := dial(ctx, addrs[i%len(addrs)], cfg.TLS, cfg.Warmup+cfg.Duration+drainTimeout)
		if err != nil {
			return Result{}, err
		}
		defer c.close()
		conns[i] = c
	}
	start := time.Now().Add(cfg.Warmup)
	end := start.Add(cfg.Duration)
	errs := make([]error, len(conns))
	var workers sync.WaitGroup
	for i, c := range conns {
		workers.Go(func() { errs[i] = c.measure(cfg.NewCaller(), start, end) })
	}
	for _, boundary := range []time.Time{start, end} {
		select {
		case <-time.After(time.Until(boundary)):
			cfg.OnBoundary()
		case <-ctx.Done():
		}
	}
	workers.Wait()
	if err := context.Cause(ctx); err != nil {
		return Result{}, err
	}
	for _, err := range errs {
		if err != nil {
			return Result{}, err // the other connections usually fail the same way
		}
	}
	return newResult(conns, cfg.Duration)
}

func newResult(conns []*conn, duration time.Duration) (Result, error) {
	var latencies []time.Duration
	rejected := 0
	for _, c := range conns {
		latencies = append(latencies, c.latencies...)
		rejected += c.rejected
	}
	if len(latencies) == 0 {
		return Result{}, fmt.Errorf("no response within %s", duration)
	}
	slices.Sort(latencies)
	return Result{
		Responses: len(latencies),
		Rate:      float64(len(latencies)) / duration.Seconds(),
		Rejected:  rejected,
		P50:       percentile(latencies, 500),
		P99:       percentile(latencies, 990),
		P999:      percentile(latencies, 999),
	}, nil
}

// percentile returns a quantile of the sorted latencies. The quantile is given in
// thousandths, so 990 selects the 99th percentile.
func percentile(sorted []time.Duration, permille int) time.Duration {
	count := (len(sorted)*permille + 999) / 1000 // rounded up
	return sorted[count-1]
}

// A conn is a persistent connection and its measurements.
type conn struct {
	net.Conn
	responses reader
	latencies []time.Duration // one per counted response
	rejected  int             // number of 503 responses
	close     func()
}

// dial opens a connection whose I/O fails after timeout or once ctx is done. tlsConfig
// may be nil.
func dial(ctx context.Context, addr string, tlsConfig *tls.Config, timeout time.Duration) (*conn, error) {
	dialer := &net.Dialer{Timeout: timeout}
	connect := dialer.DialContext
	if tlsConfig != nil {
		connect = (&tls.Dialer{NetDialer: dialer, Config: tlsConfig}).DialContext
	}
	tcp, err := connect(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("connecting: %w", err)
	}
	if err := tcp.SetDeadline(time.Now().Add(timeout)); err != nil {
		_ = tcp.Close()
		return nil, fmt.Errorf("connecting: %w", err)
	}
	stopWatching := context.AfterFunc(ctx, func() { _ = tcp.Close() })
	return &conn{
		Conn:      tcp,
		responses: reader{in: bufio.NewReaderSize(tcp, 8<<10)},
		close: func() {
			stopWatching()
			_ = tcp.Close()
		},
	}, nil
}

// measure sends requests in a loop and records the latency of each response that arrives
// between start and end. It returns once a response arrives after end.
func (c *conn) measure(nextRequest Caller, start, end time.Time) error {
	var resp []byte
	for {
		request, err := nextRequest(resp)
		if err != nil {
			return err
		}
		sentAt := time.Now()
		resp, err = c.roundTrip(request)
		if err != nil {
			return err
		}
		receivedAt := time.Now()
		if receivedAt.After(end) {
			return nil
		}
		if receivedAt.After(start) {
			c.latencies = append(c.latencies, receivedAt.Sub(sentAt))
		}
	}
}

// roundTrip sends request and returns the response body. It retries immediately after a
// 503, so the measured latency includes rejected attempts. Any other non-200 status is an
// error, because error responses say little about the server's speed.
func (c *conn) roundTrip(request []byte) ([]byte, error) {
	for {
		if _, err := c.Write(request); err != nil {
			return nil, fmt.Errorf("sending a request: %w", err)
		}
		status, body, err := c.responses.next()
		switch {
		case err != nil:
			return nil, err
		case status == http.StatusServiceUnavailable:
			c.rejected++
		case status != http.StatusOK:
			return nil, fmt.Errorf("got status %d: %.300s", status, body)
		default:
			return body, nil
		}
	}
}

// Once sends one request on a new connection and returns the response body.
func Once(ctx context.Context, addr string, request []byte) ([]byte, error) {
	bodies, err := Each(ctx, addr, [][]byte{request})
	if err != nil {
		return nil, err
	}
	return bodies[0], nil
}

// Each sends the requests in turn on one new connection and returns the response bodies.
func Each(ctx context.Context, addr string, requests [][]byte) (bodies [][]byte, err error) {
	c, err := dial(ctx, addr, nil, drainTimeout)
	if err != nil {
		return nil, err
	}
	defer c.close()

	for _, request := range requests {
		body, err := c.roundTrip(request)
		if err != nil {
			return nil, err
		}
		bodies = append(bodies, slices.Clone(body))
	}
	return bodies, nil
}
