package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"signet/config"
)

// server is an HTTP server with its listener. It knows its connections, so that it can close those without a request.
type server struct {
	http.Server

	listener net.Listener // set by listen
	open     atomic.Int64 // the number of connections
	// idleSince has a time.Time for each net.Conn without a request; zero = it has had none yet. Not a map with a
	// mutex: every request changes it twice.
	idleSince sync.Map
}

// newServer makes a server with a limit for everything that net/http leaves unlimited, so that
// a slow or silent caller cannot hold a connection for ever.
func newServer(handler http.Handler, logger *slog.Logger) *server {
	const (
		toSend    = 10 * time.Second // for the caller to send a request
		toReceive = 10 * time.Second // for the caller to receive the response
	)
	s := &server{Server: http.Server{
		Handler:           handler,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       toSend,
		WriteTimeout:      toSend + config.RequestDeadline + toReceive, // begins at the end of the request's header, before the body is read
		IdleTimeout:       config.DefaultIdleTimeout,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams:          250,
			MaxReadFrameSize:              16 << 10,  // net/http takes memory for a whole frame when the first bytes arrive
			MaxReceiveBufferPerConnection: 128 << 10, // for bodies that are not read yet
		},
	}}
	s.ConnState = s.noteState
	s.RegisterOnShutdown(s.closeUnused)
	return s
}

// listen opens the listener. field is the key of signet.yaml that has the address, for errors.
func (s *server) listen(ctx context.Context, address, field string) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w: another program listens there; write another address", err)
	}
	if err != nil {
		return fmt.Errorf("listening (%s): %w", field, err)
	}
	s.listener = listener
	return nil
}

// serve serves until the server is closed or shut down, which is no error. The context does not end it. It speaks TLS
// if the server has a TLSConfig.
func (s *server) serve(context.Context) error {
	var err error
	if s.TLSConfig != nil {
		err = s.ServeTLS(s.listener, "", "") // TLSConfig has the certificate
	} else {
		err = s.Serve(s.listener)
	}
	if !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serving on %s: %w", s.listener.Addr(), err)
	}
	return nil
}

func (s *server) noteState(conn net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.open.Add(1)
		s.idleSince.Store(conn, time.Time{})
	case http.StateIdle:
		s.idleSince.Store(conn, time.Now())
	case http.StateActive:
		s.idleSince.Delete(conn)
	case http.StateClosed, http.StateHijacked:
		s.idleSince.Delete(conn)
		s.open.Add(-1)
	}
}

// idle returns a copy of idleSince.
func (s *server) idle() map[net.Conn]time.Time {
	idle := map[net.Conn]time.Time{}
	for key, value := range s.idleSince.Range {
		conn, _ := key.(net.Conn)
		idle[conn], _ = value.(time.Time)
	}
	return idle
}

// closeUnused makes a server that shuts down close the connections on which no request has come yet. Clients and load
// balancers open such connections in reserve. http.Server.Shutdown would wait five seconds for a request on them,
// longer than any request may take here. Shutdown calls closeUnused in a goroutine of its own.
func (s *server) closeUnused() {
	time.Sleep(250 * time.Millisecond) // for a request that was sent just before the listener closed
	for conn, since := range s.idle() {
		if since.IsZero() {
			_ = conn.Close()
		}
	}
}
