package vaultapi

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpproxy"

	"signet/internal/tlsutil"
)

// proxy is the HTTP proxy that HTTPS_PROXY and NO_PROXY select for Vault. It is used only
// if Vault cannot be reached directly.
type proxy struct {
	name      string      // the environment variable and its redacted URL, for error messages
	transport *pool       // nil if Config.UseProxy is false; the proxy is then only named in errors
	inUse     atomic.Bool // set after a successful fallback; all later requests use the proxy
}

// directTimeout limits how long a direct dial may take when there is a proxy to fall back
// to. Without it, a firewall that silently drops packets would delay the fallback.
const directTimeout = 3 * time.Second

// newProxy returns the proxy to use for Vault, or nil if the environment does not configure
// one.
func newProxy(address *url.URL, c Config, vaultTLS *tls.Config) (*proxy, error) {
	proxyURL, _ := httpproxy.FromEnvironment().ProxyFunc()(address) // fails only under CGI, where the client may control HTTP_PROXY
	if proxyURL == nil {
		return nil, nil //nolint:nilnil // no proxy
	}

	// Leave out the username too, because some proxies take a token in its place.
	p := &proxy{name: strings.ToUpper(address.Scheme) + "_PROXY=" + proxyURL.Scheme + "://" + proxyURL.Host}
	if !c.UseProxy {
		return p, nil
	}

	tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CACert != "" {
		roots, err := tlsutil.LoadCAs(c.CACert)
		if err != nil {
			return nil, fmt.Errorf("reading vault's CA certificate: %w", err)
		}
		tlsConfig.RootCAs = roots
	}

	tunnelTLS := vaultTLS.Clone()
	tunnelTLS.RootCAs = tlsConfig.RootCAs
	p.transport = newPool(&http.Transport{
		Proxy:              http.ProxyURL(proxyURL),
		TLSClientConfig:    tunnelTLS,
		DisableCompression: true,
		// When dialing an https proxy, do not use Vault's server name or the client
		// certificate.
		DialTLSContext:      (&tls.Dialer{Config: tlsConfig}).DialContext,
		MaxConnsPerHost:     c.MaxConns,
		MaxIdleConnsPerHost: c.MaxConns,
		IdleConnTimeout:     idleTimeout,
	})
	return p, nil
}

// send sends req directly, falling back to the proxy if the dial fails.
func (t transport) send(req *http.Request) (*http.Response, error) {
	if t.proxy != nil && t.proxy.inUse.Load() {
		return t.proxy.transport.RoundTrip(req)
	}

	resp, directErr := t.base.RoundTrip(req)
	opErr, ok := errors.AsType[*net.OpError](directErr)
	notConnected := ok && opErr.Op == "dial"
	if !notConnected || t.proxy == nil {
		return resp, directErr
	}
	if t.proxy.transport == nil {
		return nil, fmt.Errorf("%w (Signet dialed Vault directly and ignored %s; only operator commands use the proxy)", directErr, t.proxy.name)
	}

	clone, err := copyRequest(req)
	if err != nil {
		return nil, err
	}
	resp, err = t.proxy.transport.RoundTrip(clone)
	if err != nil {
		return nil, fmt.Errorf("connecting directly: %w; connecting via %s: %w", directErr, t.proxy.name, err)
	}
	t.proxy.inUse.Store(true)
	return resp, nil
}

// copyRequest clones a request that has already been sent and gives the clone a fresh body.
func copyRequest(req *http.Request) (*http.Request, error) {
	clone := req.Clone(req.Context())
	if req.GetBody == nil {
		return clone, nil
	}
	body, err := req.GetBody()
	if err != nil {
		return nil, err
	}
	clone.Body = body
	return clone, nil
}
