// Package multidial connects to a name that may have several addresses, such as a load balancer
// in two zones.
//
// A [net.Dialer] gives each address of one family at least two seconds, so with Signet's short
// timeouts it never gets past an address that drops packets.
package multidial

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"slices"
	"time"
)

// A Dialer races TCP connections to a name's addresses, as RFC 8305 sections 4 and 5 describe.
type Dialer struct {
	// Timeout is required, and limits the whole dial, from the lookup to the TLS handshake.
	Timeout time.Duration
	// Delay is how long to wait for an address before also trying the next.
	Delay     time.Duration
	KeepAlive net.KeepAliveConfig
}

// DialContext returns the first connection that succeeds. As with a [net.Dialer], the connection
// is a *net.TCPConn, and an error is a *net.OpError whose Op is "dial".
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()

	dialer := net.Dialer{KeepAliveConfig: d.KeepAlive}
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || net.ParseIP(host) != nil { // there is no name to look up
		return dialer.DialContext(ctx, network, address)
	}

	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err == nil && len(ips) == 0 {
		err = &net.AddrError{Err: "no suitable address found", Addr: host}
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}

	return race(ctx, interleave(ips), d.Delay, func(ctx context.Context, ip net.IPAddr) (net.Conn, error) {
		return dialer.DialContext(ctx, network, net.JoinHostPort(ip.String(), port))
	})
}

// DialTLS is like DialContext, but then performs one TLS handshake and returns a *tls.Conn. The
// server name defaults to the host in address. A handshake's error is returned as is.
func (d Dialer) DialTLS(ctx context.Context, network, address string, config *tls.Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	socket, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(address) // valid, because the dial succeeded
	config = config.Clone()
	config.ServerName = cmp.Or(config.ServerName, host)
	conn := tls.Client(socket, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = socket.Close()
		return nil, err
	}
	return conn, nil
}

// interleave alternates between IPv6 and IPv4, beginning with the first address, so that a
// family without connectivity costs only one delay.
func interleave(ips []net.IPAddr) []net.IPAddr {
	isIPv4 := func(ip net.IPAddr) bool { return ip.IP.To4() != nil }
	var preferred, others, all []net.IPAddr
	for _, ip := range ips {
		if isIPv4(ip) == isIPv4(ips[0]) {
			preferred = append(preferred, ip)
		} else {
			others = append(others, ip)
		}
	}
	pairs := min(len(preferred), len(others))
	for i := range pairs {
		all = append(all, preferred[i], others[i])
	}
	return slices.Concat(all, preferred[pairs:], others[pairs:])
}

// race dials ips in order, and starts the next attempt after delay or as soon as an attempt fails.
// It returns the first connection and abandons the other attempts. If all fail, it returns the
// first address's error.
func race(ctx context.Context, ips []net.IPAddr, delay time.Duration, dial func(context.Context, net.IPAddr) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	connected, failed, returned := make(chan net.Conn), make(chan struct{}, len(ips)), make(chan struct{})
	defer close(returned)

	errs := make([]error, len(ips))
	attempt := func(i int) {
		conn, err := dial(ctx, ips[i])
		if err != nil {
			errs[i] = err
			failed <- struct{}{}
			return
		}
		select {
		case connected <- conn:
		case <-returned:
			_ = conn.Close()
		}
	}

	for started, failures := 0, 0; failures < len(ips); {
		var next <-chan time.Time
		if started < len(ips) {
			go attempt(started)
			started++
			next = time.After(delay)
		}
		select {
		case conn := <-connected:
			return conn, nil
		case <-failed:
			failures++
		case <-next:
		}
	}
	return nil, errs[0]
}
