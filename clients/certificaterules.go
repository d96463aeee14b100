package clients

import (
	"net/url"
	"regexp"
	"strings"

	"signet/internal/regularfile"
	"signet/internal/strictyaml"
)

// A SAN is a subject alternative name.
type SAN struct {
	Type  string // "uri" or "dns", as in the clients file
	Value string
}

// folded returns s in the form in which SANs are compared. DNS names are compared without
// regard to ASCII case (RFC 5280 section 7.2), and URIs byte for byte.
func (s SAN) folded() SAN {
	if s.Type == "dns" {
		s.Value = lowerASCII(s.Value)
	}
	return s
}

func lowerASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, text)
}

// isSPIFFEID reports whether a URI or a client_id parameter has the spiffe scheme. No client
// ID does, because client IDs cannot contain a colon.
func isSPIFFEID(text string) bool {
	const prefix = "spiffe://"
	return len(text) >= len(prefix) && strings.EqualFold(text[:len(prefix)], prefix)
}

// A CertificateRule is one item in a client's `certificates` setting. It matches any
// certificate that contains the given SAN and chains to a CA in the CACert file (RFC 8705
// section 2.1).
type CertificateRule struct {
	CACert string
	SAN    SAN
}

// Name returns the rule's credential name. Rules that differ only in their CA have the same
// name.
func (r CertificateRule) Name() string { return "certificate " + r.SAN.Value }

func (p *parser) certificates(m *strictyaml.Map) (rules []CertificateRule) {
	for _, item := range ruleItems(m, "certificates") {
		rules = append(rules, CertificateRule{CACert: p.caCert(item), SAN: p.san(item)})
	}
	if len(rules) > 0 && p.hasServiceConfig() && !p.cfg.MutualTLS {
		p.warn(m.At("certificates"), "has no effect without a mutual TLS listener", "set listen.mtls in the configuration")
	}
	return rules
}

// caCert returns the path of a rule's CA bundle, after checking that the bundle is valid.
func (p *parser) caCert(item *strictyaml.Map) string {
	written := item.Required("ca_cert", "pki-ca.pem")
	path := regularfile.Resolve(p.path, written)
	if path == "" {
		return ""
	}
	// The value might be a private key, so the error must not quote it.
	if strings.Contains(path, "\n") {
		item.Reject("ca_cert", "must be a file path, but has several lines", "put the CA certificates in a file")
		return ""
	}

	if !p.caFiles[path] {
		p.caFiles[path] = true
		p.contents.keyFiles = append(p.contents.keyFiles, path)
	}
	if err := p.cas.bundle(path).err; err != nil && !p.skipsFile(written, err) {
		item.Reject("ca_cert", err.Error(), "use a readable file of PEM CA certificates")
	}
	return path
}

var dnsNamePattern = regexp.MustCompile(`^[\w-]+(\.[\w-]+)*$`)

func (p *parser) san(item *strictyaml.Map) SAN {
	valid := p.doc.Checkpoint()
	uri, dns := item.String("uri", ""), item.String("dns", "")
	switch {
	case !valid():
	case (uri == "") == (dns == ""):
		item.Reject("uri", "a rule needs exactly one of uri and dns", `set uri: "spiffe://example.com/shop/orders", or dns: orders.example.com`)
	case dns != "" && !dnsNamePattern.MatchString(dns):
		item.Reject("dns", strictyaml.Quote(dns)+" is not a DNS name", "use one exact name from the certificate, without wildcards")
	case uri != "" && !isExactURI(uri):
		item.Reject("uri", strictyaml.Quote(uri)+" is not an absolute URI, or contains a wildcard", "use one exact URI from the certificate")
	}
	if dns != "" {
		return SAN{Type: "dns", Value: dns}
	}
	return SAN{Type: "uri", Value: uri}
}

func isExactURI(text string) bool {
	isForbidden := func(r rune) bool { return r <= ' ' || r > '~' || r == '*' }
	u, err := url.Parse(text)
	return err == nil && u.IsAbs() && !strings.ContainsFunc(text, isForbidden)
}

// checkCertificateBound rejects settings that would let a client with certificate_bound
// obtain anything other than certificate-bound access tokens. A client that only
// introspects tokens is an exception: it does not need a certificate, and it may also
// accept DPoP-bound tokens.
func (p *parser) checkCertificateBound(m *strictyaml.Map, c *Client) {
	const key = "certificate_bound"
	switch {
	case !c.CertificateBound:
	case c.Allows(GrantIssue) || c.Allows(GrantRefreshToken):
		m.Reject(key, "cannot be combined with the issue or refresh_token grant", "use only client_credentials and token_exchange, or add a second client")
	case len(c.JWTs) > 0:
		m.Reject(key, "cannot be combined with jwts, because those JWTs are never bound to a certificate", "add a second client for the JWTs")
	case len(c.grants) == 0:
	case c.DPoP:
		m.Reject(key, "cannot be combined with dpop, because a token can have only one binding", "remove one of them")
	case len(c.Certificates) == 0:
		m.Reject(key, "requires certificates, because the client can obtain tokens only over mutual TLS", "set `certificates: [{ca_cert: PATH, uri: URI}]`")
	}
}

// A certificateIndex holds the certificate rules in a snapshot of the registry, along with
// the CAs that those rules trust.
type certificateIndex struct {
	generation uint64                     // increases with each snapshot
	rules      map[SAN][]CertificateMatch // keyed by [SAN.folded]
	bundles    map[string]caBundle        // keyed by path
}

// indexCertificateRules indexes the rules by SAN. Each client's rules stay in file order.
func indexCertificateRules(clients map[string]*Client) map[SAN][]CertificateMatch {
	rules := map[SAN][]CertificateMatch{}
	for _, c := range clients {
		for _, rule := range c.Certificates {
			san := rule.SAN.folded()
			rules[san] = append(rules[san], CertificateMatch{Client: c, Rule: rule, Credential: rule.Name()})
		}
	}
	return rules
}
