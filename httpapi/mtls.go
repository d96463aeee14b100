package httpapi

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"signet/clients"
	"signet/clients/assertion"
	"signet/internal/clocks"
	"signet/issuer"
)

// This file implements mutual TLS client authentication (RFC 8705 section 2.1). The
// certificate always comes from the TLS handshake, never from a header.

// tlsClientAuth is the registered name of the authentication method.
const tlsClientAuth = "tls_client_auth"

// ReconnectMargin is how long before a client certificate expires the server starts closing the
// connection after each response, so that the client reconnects with its renewed certificate.
const ReconnectMargin = 20 * time.Second

// An mtlsConn is the state of one connection to the mutual TLS listener.
type mtlsConn struct {
	once        sync.Once
	certificate *clients.Certificate // nil if the peer sent none
}

type mtlsConnKey struct{}

// MutualTLSContext is the http.Server.ConnContext of the mutual TLS listener, whose handler
// is [Server.Public]. Client certificates count only on the connections that it marks.
func MutualTLSContext(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, mtlsConnKey{}, &mtlsConn{})
}

// peerCertificate reports whether r arrived on the mutual TLS listener and returns the
// connection's certificate, if any.
func peerCertificate(r *http.Request) (certificate *clients.Certificate, mutualTLS bool) {
	conn, ok := r.Context().Value(mtlsConnKey{}).(*mtlsConn)
	if !ok {
		return nil, false
	}
	conn.once.Do(func() {
		if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
			conn.certificate = clients.NewCertificate(r.TLS.PeerCertificates)
		}
	})
	return conn.certificate, true
}

// certificateExpiresSoon reports whether c's connection should close after the response.
func (c *call) certificateExpiresSoon() bool {
	return c.certificate != nil && c.certificate.NotAfter.Sub(c.received) < ReconnectMargin
}

// credentials is like findCredentials, but falls back to the connection's certificate if the
// request has no secret or assertion. A request with a form must then name the client (RFC 8705
// section 2). It may also name the client in an HTTP Basic header with an empty secret, which
// is what x/oauth2 tries first.
func (c *call) credentials(form url.Values) (credentials, error) {
	creds, err := findCredentials(c.request.Header, form)
	if c.certificate == nil || !errors.Is(err, errNoCredentials) {
		return creds, err
	}
	switch formID := form.Get("client_id"); {
	case len(c.request.Header["Authorization"]) > 0 && (creds.id == "" || form == nil): // an unusable header
		return creds, err
	case creds.id == "" && form != nil:
		return creds, issuer.Reject(invalidClient, "client_id is missing; it is required to authenticate with a certificate")
	case formID != "" && formID != creds.id:
		return credentials{}, malformed("client_id does not match the Authorization header")
	}
	return credentials{id: creds.id, method: tlsClientAuth}, nil
}

// verifyCertificate authenticates the call's certificate as the client with the given ID or, if
// id is empty, as the only client that the certificate matches. A connection can outlive both
// its certificate and the matching rule, so both are checked on every request.
func (s *Server) verifyCertificate(c *call, id string) (assertion.AuthResult, error) {
	now := time.Now()
	if err := s.cfg.ClockCheck.Evaluate(c.ctx, now, c.certificate.CheckDates); errors.Is(err, clocks.ErrClockSkew) {
		return assertion.AuthResult{}, &issuer.Error{
			Code: issuer.Unavailable, Description: "certificate verification is temporarily unavailable", RetryAfter: time.Second, Cause: err,
		}
	} else if err != nil {
		return assertion.AuthResult{}, issuer.Reject(invalidClient, "client authentication failed: %v", err)
	}
	match, err := s.cfg.Clients.AuthenticateCertificate(id, c.certificate, now)
	if errors.Is(err, clients.ErrAmbiguousCertificate) {
		return assertion.AuthResult{}, issuer.Reject(invalidClient, "client authentication failed: %v; give each client that uses /v1 its own SAN", err)
	}
	if err != nil {
		return assertion.AuthResult{}, &issuer.Error{
			Code:        invalidClient,
			Description: "client authentication failed: unknown client ID, or the certificate matches none of the client's rules; check its SAN, its CA, the intermediates sent with it, and that it is valid for client authentication",
			Cause:       err,
		}
	}
	return assertion.AuthResult{Client: match.Client, Method: tlsClientAuth, Subject: match.Rule.SAN.Value, Credential: match.Credential}, nil
}

// certificateDecides reports whether c's certificate determines the outcome of client
// authentication. If so, a JWT in the form is a user's token and not a workload grant. A
// certificate is ignored only if it is within its validity period and matches no rule.
func (s *Server) certificateDecides(c *call, form url.Values) bool {
	id := form.Get("client_id")
	if c.certificate == nil || id == "" {
		return false
	}
	_, err := s.verifyCertificate(c, id)
	return !errors.Is(err, clients.ErrAuthentication)
}
