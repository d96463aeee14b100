package config

import (
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"signet/internal/envvar"
	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// Loopback reports whether host is a loopback name or address.
func Loopback(host string) bool {
	if host == "localhost" || strings.HasSuffix(host, ".localhost") { // RFC 6761 section 6.3
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

func (l *loader) listen(m *strictyaml.Map) Listen {
	m.RejectNull("tls", "aead_only")
	listen := Listen{
		Drain: m.Duration("drain", strictyaml.DurationRange{Default: DefaultDrain, Max: 5 * time.Minute}),
		// A proxy in front of Signet must close idle connections before Signet does.
		// Otherwise the proxy could reuse a connection that Signet is closing, and then
		// return a 502. The default exceeds the 60-second timeout of many proxies.
		IdleTimeout: m.Duration("idle_timeout", strictyaml.DurationRange{Default: DefaultIdleTimeout, Min: time.Second, Max: time.Hour}),
		AEADOnly:    m.Bool("aead_only"),
	}

	tls := m.Map("tls")
	tls.RejectNull("cert", "key")
	listen.TLS.Cert, listen.TLS.Key = l.certificate(tls)
	listen.MTLS = l.mtls(m.Map("mtls"), listen.TLS)

	// Plain HTTP carries secrets, so other hosts can reach it only if the operator says so. In a
	// container, the operator says so by publishing the port.
	defaultAddress := DefaultListenAddress
	if listen.TLS.Cert != "" || envvar.Container.Get() == "true" {
		defaultAddress = WildcardListenAddress
	}
	listen.Address = address(m, defaultAddress)
	l.cfg.loopbackByDefault = !m.Has("address") && defaultAddress == DefaultListenAddress

	for _, text := range m.Strings("trusted_proxies") {
		network, err := parseNetwork(text.Value)
		if err != nil {
			l.doc.Reject(text.At, strictyaml.Quote(text.Value)+" is not an IP address or CIDR range", "use a value such as 10.0.0.7 or 10.0.0.0/8")
		}
		if l.cfg.loopbackByDefault && !loopbackNetwork(network) {
			l.cfg.remoteProxies = append(l.cfg.remoteProxies, text.At.Finding(finding.Fail,
				strictyaml.Quote(text.Value)+" cannot connect, because Signet listens only on "+DefaultListenAddress+" without listen.tls or listen.address",
				"set `address: \""+WildcardListenAddress+"\"` under listen and let only the proxies reach that port, or `address: \""+DefaultListenAddress+"\"` if they connect through a proxy on this host"))
		}
		listen.TrustedProxies = append(listen.TrustedProxies, network)
	}
	return listen
}

// CheckProxies returns a [*strictyaml.Error] if a trusted proxy cannot reach the default listener.
// [Load] accepts such a file, because commands that do not listen must work in an emergency,
// also with a copy of a container's file.
func (c *Config) CheckProxies() error { return strictyaml.NewError(c.path, c.remoteProxies) }

// LoopbackNote returns a message if the issuer URL names a host that others can reach, but the
// listener is on loopback by default, and "" otherwise. That setup is right behind a local proxy.
func (c *Config) LoopbackNote() string {
	issuer, err := url.Parse(c.Issuer)
	if err != nil || Loopback(issuer.Hostname()) || !c.loopbackByDefault {
		return ""
	}
	return "Signet listens only on " + DefaultListenAddress + " without listen.tls or listen.address; " +
		"if a proxy on another host connects, set `address: \"" + WildcardListenAddress + "\"` under listen, and let only that proxy reach the port"
}

// loopbackNetwork reports whether network has only loopback addresses.
func loopbackNetwork(network netip.Prefix) bool { return network.Masked().Addr().IsLoopback() }

// sameListener reports whether two addresses name the same port of the same interface. Each
// listener with port 0 gets its own ephemeral port.
func sameListener(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a) // validated by address
	hostB, portB, _ := net.SplitHostPort(b)
	return portA == portB && portA != "0" && (hostA == hostB || hostA == "" || hostB == "")
}

// parseNetwork parses a CIDR range or a single IP address.
func parseNetwork(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(address, address.BitLen()), nil
	}
	return netip.ParsePrefix(text)
}

// address reads a listener's host:port. An empty host means all interfaces, and port 0
// selects an ephemeral port.
func address(m *strictyaml.Map, def string) string {
	remedy := "set `address: \"" + def + "\"` or another host:port"
	if strings.HasPrefix(def, ":") {
		remedy += "; without a host, Signet listens on every interface"
	}
	address := m.Formatted("address", def, "host:port", remedy)
	if problem := hostPortProblem(address); problem != "" {
		m.Reject("address", problem, remedy)
	}
	return address
}

// addressSeparators are the characters that separate an address from the options in a
// connection string, such as Azure's HOST:6380,password=KEY. No host name contains them.
const addressSeparators = ",;= \t\r\n"

// hostPortProblem describes why address is not host:port, or returns "". The description
// never includes the options of a connection string, which may hold a password.
func hostPortProblem(address string) string {
	if problem := strictyaml.CheckQuotes(address); problem != "" {
		return problem
	}
	if end := strings.IndexAny(address, addressSeparators); end >= 0 {
		return strictyaml.Quote(address[:end+1]+"...") + " is not a single host:port without options"
	}

	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return strictyaml.Quote(address) + " is not host:port"
	}
	if problem := strictyaml.CheckInvisible(host); problem != "" {
		return problem
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return strictyaml.Quote(address) + " does not end in a port from 1 to 65535"
	}
	if strings.ContainsAny(host, "/@") {
		return strictyaml.Quote(address) + " does not start with a valid host"
	}
	return ""
}
