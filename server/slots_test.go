package server

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
)

// A chanListener accepts the connections that are sent to it.
type chanListener chan net.Conn

func (l chanListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l chanListener) Close() error { close(l); return nil }
func (chanListener) Addr() net.Addr { return nil }

func TestListenersShareSlots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots := make(connectionSlots, 1)
		accepted := make(chan net.Conn, 3)
		listen := func() (dial func()) {
			incoming := make(chanListener, 1)
			listener := slots.limit(incoming)
			t.Cleanup(func() { _ = listener.Close() }) // must unblock an Accept that is waiting for a slot

			go func() {
				for {
					conn, err := listener.Accept()
					if errors.Is(err, net.ErrClosed) {
						return
					}
					accepted <- conn
				}
			}()
			synctest.Wait()

			return func() {
				conn, _ := net.Pipe()
				incoming <- conn
			}
		}

		wantAccepted := func(n int, when string) {
			t.Helper()
			synctest.Wait()
			if len(accepted) != n {
				t.Fatalf("%s: got %d open connections, want %d", when, len(accepted), n)
			}
		}

		dialFirst, dialSecond := listen(), listen()
		dialSecond()
		wantAccepted(1, "with the first listener idle")

		dialFirst()
		dialSecond()
		wantAccepted(1, "at the limit")

		conn := <-accepted
		_, _ = conn.Close(), conn.Close()
		wantAccepted(1, "after closing one connection twice")
	})
}
