package server

import (
	"context"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"testing"
	"time"

	"signet/config"
)

// TestConnectionLimit checks the limit of connections for several limits of open files. 256 files
// must be left for other uses, but at least 64 connections are always allowed, and never more than
// 8192.
func TestConnectionLimit(t *testing.T) {
	t.Parallel()
	for fileLimit, want := range map[uint64]int{
		0:              64,
		256:            64,
		256 + 64:       64,
		256 + 65:       65,
		1024:           1024 - 256,
		256 + 8191:     8191,
		256 + 8192:     8192,
		1 << 20:        8192,
		math.MaxUint64: 8192,
	} {
		if got := connectionLimit(fileLimit); got != want {
			t.Errorf("%d files: %d connections, want %d", fileLimit, got, want)
		}
	}
}

// TestMaxUnfinished checks the limit for unfinished bodies, by the limit of the heap.
func TestMaxUnfinished(t *testing.T) {
	t.Parallel()
	for memoryLimit, want := range map[int64]int64{math.MaxInt64: 0, 200 << 20: 50 << 20} {
		if got := maxUnfinished(memoryLimit); got != want {
			t.Errorf("%d bytes of memory: %d for bodies, want %d", memoryLimit, got, want)
		}
	}
}

// TestLargeFrame announces a frame of 1 MiB over HTTP/2, and sends nothing of it. The server must close the connection
// instead of keeping a buffer of that size for it.
func TestLargeFrame(t *testing.T) {
	t.Parallel()
	server := newServer(http.NotFoundHandler(), slog.New(slog.DiscardHandler))
	server.Protocols = new(http.Protocols)
	server.Protocols.SetUnencryptedHTTP2(true)
	if err := server.listen(t.Context(), "127.0.0.1:0", "listen.address"); err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.serve(t.Context()) }()
	defer func() { _ = server.Close() }()
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", server.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(3 * time.Second)); err != nil { // less than the server's ReadTimeout
		t.Fatal(err)
	}
	const (
		preface  = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
		settings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00" // an empty frame of type 4
		data     = "\x10\x00\x00\x00\x00\x00\x00\x00\x01" // the header of a frame of type 0
	)
	if _, err := io.WriteString(conn, preface+settings+data); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, conn); err != nil {
		t.Errorf("the connection stays open: %v", err)
	}
}

// TestShutdownDoesNotWaitForUnusedConnections opens a connection without sending a request, as
// load balancers do, and shuts the server down. That must take a short grace period, and not the
// five seconds that net/http would wait.
func TestShutdownDoesNotWaitForUnusedConnections(t *testing.T) {
	t.Parallel()
	server := newServer(http.NotFoundHandler(), slog.New(slog.DiscardHandler))
	if err := server.listen(t.Context(), "127.0.0.1:0", "listen.address"); err != nil {
		t.Fatal(err)
	}
	// The server notes new connections in ConnState. The test must know when it has done so.
	accepted := make(chan struct{})
	noteState := server.ConnState
	server.ConnState = func(c net.Conn, state http.ConnState) {
		noteState(c, state)
		if state == http.StateNew {
			close(accepted)
		}
	}
	served := make(chan error, 1)
	go func() { served <- server.serve(t.Context()) }()
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", server.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	<-accepted

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // less than net/http's five seconds
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		t.Errorf("shutting down with one unused connection: %v", err)
	}
	if err := <-served; err != nil {
		t.Error(err)
	}
}

// TestServerLimits checks that the server has a limit for each thing with which a caller could hold
// a connection for ever, and that no limit is so short that it hinders callers:
//   - WriteTimeout begins before the request's body is read. So it must be long enough for the body,
//     the work and the response.
//   - IdleTimeout must be longer than that of proxies, which is often 60 s. If Signet closed a
//     connection first, a proxy could just be sending a request on it.
func TestServerLimits(t *testing.T) {
	t.Parallel()
	s := newServer(nil, slog.New(slog.DiscardHandler))
	for name, c := range map[string]struct{ got, atLeast, atMost time.Duration }{
		"ReadHeaderTimeout": {got: s.ReadHeaderTimeout, atLeast: time.Second, atMost: 5 * time.Second},
		"ReadTimeout":       {got: s.ReadTimeout, atLeast: time.Second, atMost: 10 * time.Second},
		"WriteTimeout":      {got: s.WriteTimeout, atLeast: s.ReadTimeout + config.RequestDeadline + time.Second, atMost: 30 * time.Second},
		"IdleTimeout":       {got: s.IdleTimeout, atLeast: 90 * time.Second, atMost: 10 * time.Minute},
	} {
		if c.got < c.atLeast || c.got > c.atMost {
			t.Errorf("%s is %v, want %v to %v", name, c.got, c.atLeast, c.atMost)
		}
	}
	if s.MaxHeaderBytes <= 0 || s.MaxHeaderBytes > 16<<10 {
		t.Errorf("a header may have %d bytes", s.MaxHeaderBytes)
	}
	if streams := s.HTTP2.MaxConcurrentStreams; streams <= 0 || streams > 250 {
		t.Errorf("an HTTP/2 connection may have %d streams", streams)
	}
}
