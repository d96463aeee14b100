package dialing_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"signet/testutil/realtest"
)

// The fake DNS server knows only these names.
const (
	oneAddress   = "one.test"
	twoAddresses = "two.test"
)

var records = map[string][][4]byte{
	oneAddress + ".":   {{127, 0, 0, 1}},
	twoAddresses + ".": {{127, 0, 0, 2}, {127, 0, 0, 1}},
}

// TestMain replaces the process's resolver, so that the clients of Vault and Redis can be tested
// with their real dialers.
func TestMain(m *testing.M) {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go serveDNS(server)
		return client, nil
	}}
	m.Run()
}

// serveDNS responds to one query, which is framed as over TCP.
func serveDNS(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	var size uint16
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return
	}
	var m dnsmessage.Message
	query, err := io.ReadAll(io.LimitReader(conn, int64(size)))
	if err != nil || m.Unpack(query) != nil {
		return
	}
	m.Response, m.Authoritative = true, true
	if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
		for _, ip := range records[q.Name.String()] {
			header := dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}
			m.Answers = append(m.Answers, dnsmessage.Resource{Header: header, Body: &dnsmessage.AResource{A: ip}})
		}
	}
	response, _ := m.Pack()
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
}

func withHost(host, address string) string {
	_, port, _ := net.SplitHostPort(address)
	return net.JoinHostPort(host, port)
}

func listen(t *testing.T, address string) *net.TCPListener {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	tcp, ok := listener.(*net.TCPListener)
	if !ok {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tcp.Close() })
	return tcp
}

// listenSilently returns the address of a listener whose queue is full, so that Linux drops
// further attempts to connect.
func listenSilently(t *testing.T, address string) string {
	t.Helper()
	realtest.NeedLinux(t, "a loopback address that drops packets")
	const backlog = 1
	listener := listen(t, address)
	socket, err := listener.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	controlErr := socket.Control(func(fd uintptr) { err = syscall.Listen(int(fd), backlog) })
	if err := errors.Join(controlErr, err); err != nil {
		t.Fatal(err)
	}
	for range backlog + 1 {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
	}
	return listener.Addr().String()
}

// behindSilentAddress returns a name and port that lead first to a silent address, and then to
// the server at the given address.
func behindSilentAddress(t *testing.T, address string) string {
	t.Helper()
	listenSilently(t, withHost("127.0.0.2", address))
	if ips, err := net.DefaultResolver.LookupHost(t.Context(), twoAddresses); err != nil || ips[0] != "127.0.0.2" {
		t.Fatalf("got %v, %v, want the silent address first", ips, err)
	}
	return withHost(twoAddresses, address)
}
