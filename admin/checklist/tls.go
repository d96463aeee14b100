package checklist

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"syscall"

	"signet/config"
	"signet/internal/tlsutil"
)

const tlsRemedy = "serve the issuer URL over TLS, at a proxy or with listen.tls"

// CheckTLS requests the discovery metadata as a client would, so TLS may end at a proxy. It
// trusts caFile, or the system roots if caFile is empty. An unreachable URL is to do, because
// a missing proxy looks the same as an egress rule.
func (l List) CheckTLS(ctx context.Context, cfg *config.Config, caFile string) {
	if cfg.Listen.TLS.Cert != "" && !cfg.Listen.AEADOnly {
		l.Fail("tls", "Signet's listener allows CBC cipher suites", "set `aead_only: true` under listen, after which a caller that offers only CBC cannot connect")
	}
	if !strings.HasPrefix(cfg.Issuer, "https:") {
		l.Fail("tls", "the issuer URL uses http", "use https in issuer, and terminate TLS at a proxy or with listen.tls; "+
			"that changes iss, so access tokens in use become invalid, and APIs and clients need the new URL")
		return
	}

	url := strings.TrimRight(cfg.Issuer, "/") + "/.well-known/openid-configuration"
	body, reached, err := getMetadata(ctx, url, caFile)
	response, responded := errors.AsType[*tlsutil.ResponseError](err)
	var metadata struct{ Issuer string }
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		l.Fail("tls", "the certificate of "+cfg.Issuer+" is from an unknown CA", "pass the CA's PEM file with --ca-cert")
	case responded:
		l.Fail("tls", url+" "+response.Reason, "route that URL to Signet")
	case err != nil && !reached:
		l.FailUnlessAccepted("tls", err.Error(), tlsRemedy+"; if only this host cannot reach it, add `--accept tls`")
	case err != nil:
		l.Fail("tls", err.Error(), tlsutil.Remedy(err, tlsRemedy))
	case json.Unmarshal(body, &metadata) != nil || metadata.Issuer != cfg.Issuer:
		l.Fail("tls", url+" did not return this issuer's metadata", "route that URL to Signet")
	default:
		l.Pass("tls", cfg.Issuer+" serves its metadata with a valid certificate")
	}
}

// getMetadata requests url, and reports whether a server responded to the TLS handshake, even if
// with an error. A firewall or a mesh may accept the connection, and then close or ignore it.
func getMetadata(ctx context.Context, url, caFile string) (body []byte, reached bool, err error) {
	var responded atomic.Bool // the handshake can outlast the request
	trace := &httptrace.ClientTrace{TLSHandshakeDone: func(_ tls.ConnectionState, err error) {
		netErr, ok := errors.AsType[net.Error](err)
		timedOut := (ok && netErr.Timeout()) || errors.Is(err, context.Canceled)
		closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
		responded.Store(!timedOut && !closed)
	}}
	body, err = tlsutil.Get(httptrace.WithClientTrace(ctx, trace), url, caFile, "")
	return body, responded.Load(), err
}
