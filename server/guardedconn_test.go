package server

import (
	"errors"
	"log/slog"
	"net"
	"syscall"
	"testing"
)

// receiveBufferOf returns the size of a connection's receive buffer, as the kernel reports it.
func receiveBufferOf(t *testing.T, conn *guardedConn) (size int) {
	t.Helper()
	tcp, _ := conn.Conn.(*net.TCPConn)
	raw, err := tcp.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	controlErr := raw.Control(func(fd uintptr) { size, err = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF) })
	if err := errors.Join(controlErr, err); err != nil {
		t.Fatal(err)
	}
	return size
}

func TestReceiveBufferIsCappedOnlyUnderMemoryLimit(t *testing.T) {
	t.Parallel()
	// The cap equals Linux's initial size, so let connections inherit a buffer that has grown.
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 192<<10) })
		return errors.Join(controlErr, err)
	}}
	tcp, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	guard := newMemoryGuard(fixedLimit(0), slog.New(slog.DiscardHandler), nil)
	listener := guard.watch(tcp)
	defer func() { _ = listener.Close() }()

	for _, c := range []struct {
		name       string
		limit      int64
		wantCapped bool
	}{{"no limit", 0, false}, {"limit added", 1 << 40, true}, {"limit removed", 0, false}} {
		t.Run(c.name, func(t *testing.T) {
			guard.limit.guarded.Store(c.limit)
			caller, err := new(net.Dialer).DialContext(t.Context(), "tcp", tcp.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = caller.Close() }()
			conn, err := listener.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			guarded, _ := conn.(*guardedConn)

			size := receiveBufferOf(t, guarded)
			if capped := size <= 128<<10; capped != c.wantCapped {
				t.Errorf("got a buffer of %d bytes, want capped = %t", size, c.wantCapped)
			}
		})
	}
}
