package config

import (
	"net/url"
	"strings"

	"signet/internal/strictyaml"
)

// DefaultMTLSAddress is the default value of listen.mtls.address.
const DefaultMTLSAddress = ":8443"

// MTLS configures the listener for mutual TLS client authentication (RFC 8705). The zero
// value means that the listener is disabled.
type MTLS struct {
	// Address is the host:port to listen on. It defaults to ":8443".
	Address string
	// URL is the https origin at which clients reach the listener, without a trailing slash.
	URL string
	// TLS defaults to Listen.TLS.
	TLS ServerTLS
}

func (l *loader) mtls(m *strictyaml.Map, publicTLS ServerTLS) MTLS {
	if !m.Present() {
		return MTLS{}
	}

	const example = "https://mtls.tokens.example.com"
	mtls := MTLS{Address: address(m, DefaultMTLSAddress), URL: strings.TrimSuffix(m.Required("url", example), "/")}
	if m.Has("url") && !isHTTPSOrigin(mtls.URL) {
		// Do not echo the URL, which may contain a password.
		m.Reject("url", "must be an https URL without a path", "use the scheme, host and port at which clients reach this listener, such as "+example)
	}

	mtls.TLS.Cert, mtls.TLS.Key = l.certificate(m)
	if mtls.TLS == (ServerTLS{}) {
		mtls.TLS = publicTLS
	}
	if mtls.TLS == (ServerTLS{}) {
		m.Reject("cert", "is missing; a certificate is required because Signet terminates TLS on this listener", "set cert and key here or under listen.tls")
	}
	return mtls
}

func isHTTPSOrigin(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Hostname() != "" && text == "https://"+u.Host
}

// checkMTLSAddress rejects a mutual TLS address that is also used by another listener.
func (l *loader) checkMTLSAddress() {
	c := l.cfg
	address := c.Listen.MTLS.Address
	if sameListener(address, c.Listen.Address) || sameListener(address, c.Ops.Address) {
		l.doc.Root().Map("listen").Map("mtls").Reject("address", strictyaml.Quote(address)+" is another listener's address", "use a different port")
	}
}
