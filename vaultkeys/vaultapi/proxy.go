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

// proxy is the proxy that the environment names for Vault: HTTPS_PROXY, unless NO_PROXY has
// Vault's host. It is used only if Vault cannot be reached directly.
type proxy struct {
	name    string          // for errors: the variable, and the URL in it without its password
	network *http.Transport // nil = the proxy must not be used, but errors name it
	inUse   atomic.Bool     // Vault was reached through the proxy, and not directly, so all requests go there
}

// directTimeout is how long connecting directly may take if there is a proxy to try next. A
// firewall may drop the packets silently, so that the connection is never refused.
const directTimeout = 3 * time.Second

// newProxy returns nil if the environment names no proxy for Vault.
func newProxy(address *url.URL, c Config) (*proxy, error) {
	proxyURL, _ := httpproxy.FromEnvironment().ProxyFunc()(address) // fails only in a CGI program, whose caller may have set HTTP_PROXY
	if proxyURL == nil {
		return nil, nil //nolint:nilnil // there is none
	}
	p := &proxy{name: strings.ToUpper(address.Scheme) + "_PROXY, " + proxyURL.Redacted()}
	if !c.UseProxy {
		return p, nil
	}
	trust := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CACert != "" {
		authority, err := tlsutil.Load(c.CACert)
		if err != nil {
			return nil, fmt.Errorf("reading vault's CA certificate: %w", err)
		}
		trust.RootCAs = authority
	}
	p.network = &http.Transport{
		Proxy: http.ProxyURL(proxyURL), TLSClientConfig: trust, DisableCompression: true,
		MaxConnsPerHost: c.MaxConns, MaxIdleConnsPerHost: c.MaxConns, IdleConnTimeout: idleTimeout,
	}
	return p, nil
}

// send sends a request directly, or through the proxy if no direct connection can be made.
func (t transport) send(req *http.Request) (*http.Response, error) {
	if t.proxy != nil && t.proxy.inUse.Load() {
		return t.proxy.network.RoundTrip(req)
	}
	resp, directErr := t.network.RoundTrip(req)
	network, ok := errors.AsType[*net.OpError](directErr)
	notConnected := ok && network.Op == "dial"
	if !notConnected || t.proxy == nil {
		return resp, directErr
	}
	if t.proxy.network == nil {
		return nil, fmt.Errorf("%w (Signet's own login connects directly, and not by %s)", directErr, t.proxy.name)
	}
	again, err := copyRequest(req)
	if err != nil {
		return nil, err
	}
	resp, err = t.proxy.network.RoundTrip(again)
	if err != nil {
		return nil, fmt.Errorf("directly: %w; by %s: %w", directErr, t.proxy.name, err)
	}
	t.proxy.inUse.Store(true)
	return resp, nil
}

// copyRequest returns a copy of a request that has been sent, with a body that can be read again.
func copyRequest(req *http.Request) (*http.Request, error) {
	again := req.Clone(req.Context())
	if req.GetBody == nil {
		return again, nil
	}
	body, err := req.GetBody()
	if err != nil {
		return nil, err
	}
	again.Body = body
	return again, nil
}
