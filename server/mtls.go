package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"signet/httpapi"
	"signet/internal/tlsutil"
	"signet/internal/wait"
)

// listenMTLS returns the server for mutual TLS. Its connections are tracked by the public
// server and count against the same limit.
func (s *service) listenMTLS(ctx context.Context, public *server, slots connectionSlots) (*server, error) {
	settings := s.cfg.Listen.MTLS
	tlsConfig, err := tlsutil.ServerConfig(settings.TLS.Cert, settings.TLS.Key, s.logger)
	if err != nil {
		return nil, fmt.Errorf("listen.mtls: %w", err)
	}
	// The handshake only proves possession of the key. Each client has its own CAs, so the
	// chain is verified per request, where a rejection can also be explained.
	tlsConfig.ClientAuth = tls.RequestClientCert
	// A resumed TLS session would keep the client's old certificate after a renewal.
	tlsConfig.SessionTicketsDisabled = true

	mtls := newServer(public.Handler, s.logger)
	mtls.TLSConfig = tlsConfig
	mtls.IdleTimeout = public.IdleTimeout
	mtls.ConnContext = httpapi.MutualTLSContext
	mtls.ConnState = public.ConnState
	if err := mtls.listen(ctx, settings.Address, "listen.mtls.address"); err != nil {
		return nil, err
	}
	mtls.listener = slots.limit(mtls.listener)
	return mtls, nil
}

// closeExpiring closes idle connections whose client certificate is about to expire, until
// ctx is done. Otherwise the next request on them would be rejected even though the client
// has a renewed certificate.
//
// A request that races with the close fails, so closeExpiring waits until only half of
// [httpapi.ReconnectMargin] remains. By then every busy connection has been closed gracefully
// after a response.
func (s *server) closeExpiring(ctx context.Context) error {
	for wait.Sleep(ctx, time.Second) {
		for conn, since := range s.idle() {
			tlsConn, ok := conn.(*tls.Conn)
			if !ok || since.IsZero() || time.Since(since) < time.Second {
				continue
			}
			chain := tlsConn.ConnectionState().PeerCertificates
			expiring := len(chain) > 0 && time.Until(chain[0].NotAfter) < httpapi.ReconnectMargin/2
			if expiring && s.idleSince.CompareAndDelete(conn, since) {
				go func() { _ = conn.Close() }() // sending close_notify may block
			}
		}
	}
	return nil
}
