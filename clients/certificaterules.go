package clients

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"signet/internal/regularfile"
	"signet/internal/strictyaml"
)

// A SAN is a subject alternative name.
type SAN struct {
	Type  string // "uri" or "dns", as in the clients file
	Value string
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

func (p *parser) certificates(m *strictyaml.Map, entry *fileEntry) (rules []CertificateRule) {
	for _, item := range m.Maps("certificates") {
		rules = append(rules, CertificateRule{CACert: p.caCert(item), SAN: p.san(item)})
	}
	entry.certificateTexts = itemTexts(m, "certificates")
	if len(rules) > 0 && p.hasServiceConfig() && !p.cfg.MutualTLS {
		p.warn(m.At("certificates"), "has no effect without a mutual TLS listener", "set listen.mtls in the configuration")
	}
	return rules
}

// caCert returns the path of a rule's CA bundle, after checking that the bundle is valid.
// It reads each bundle only once, because thousands of clients may share it.
func (p *parser) caCert(item *strictyaml.Map) string {
	path := regularfile.Resolve(p.path, item.Required("ca_cert", "pki-ca.pem"))
	if path == "" {
		return ""
	}
	// The value might be a private key, so the error must not quote it.
	if strings.Contains(path, "\n") {
		item.Reject("ca_cert", "must be a file path, but has several lines", "put the CA certificates in a file")
		return ""
	}
	err, seen := p.caErrors[path]
	if !seen {
		_, err = readCAs(path)
		p.caErrors[path] = err
		p.contents.keyFiles = append(p.contents.keyFiles, path)
	}
	if err != nil {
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

// readCAs reads a PEM CA bundle. Unlike x509.CertPool, it reports invalid certificates.
func readCAs(path string) (cas []*x509.Certificate, err error) {
	text, err := regularfile.Read(path, strictyaml.MaxSize)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(bytes.TrimPrefix(text, []byte("\ufeff"))); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		ca, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		cas = append(cas, ca)
	}
	// pem.Decode silently skips malformed blocks, so detect them by counting the BEGIN
	// lines. Blocks that are commented out are not counted.
	if blocks := strings.Count(withoutComments(string(text)), "-----BEGIN CERTIFICATE-----"); len(cas) < blocks {
		return nil, fmt.Errorf("%s: cannot decode %d of %d certificates (each must be complete, with its BEGIN and END markers on separate, unindented lines)", path, blocks-len(cas), blocks)
	}
	if len(cas) == 0 {
		return nil, fmt.Errorf("no certificate in %s", path)
	}
	return cas, nil
}

// A certificateIndex holds the certificate rules in a snapshot of the registry, along with
// the CAs that those rules trust.
type certificateIndex struct {
	generation uint64 // increases with each snapshot
	rules      map[SAN][]CertificateMatch
	bundles    map[string]caBundle // keyed by path
}

// A caBundle is the contents of a ca_cert file. If the file is unreadable, the bundle is
// empty and trusts nothing.
type caBundle struct {
	cas  []*x509.Certificate
	pool *x509.CertPool // never nil, because a nil pool selects the system roots
}

// loadBundles reads the CA files of all clients. This includes clients whose current entry
// is invalid and whose last valid entry is still in use.
func loadBundles(clients map[string]*Client) map[string]caBundle {
	bundles := map[string]caBundle{}
	for _, c := range clients {
		for _, rule := range c.Certificates {
			if _, loaded := bundles[rule.CACert]; loaded {
				continue
			}
			cas, _ := readCAs(rule.CACert) // the parser reports the error
			pool := x509.NewCertPool()
			for _, ca := range cas {
				pool.AddCert(ca)
			}
			bundles[rule.CACert] = caBundle{cas: cas, pool: pool}
		}
	}
	return bundles
}

// lostCA reports whether a CA that the client trusted in the previous index is missing from
// x. It returns false if a bundle was merely rewritten or gained a CA, so that such edits
// do not cause in-flight requests to fail.
func (x *certificateIndex) lostCA(prev *certificateIndex, c *Client) bool {
	return slices.ContainsFunc(c.Certificates, func(rule CertificateRule) bool {
		wasRemoved := func(ca *x509.Certificate) bool { return !slices.ContainsFunc(x.bundles[rule.CACert].cas, ca.Equal) }
		return slices.ContainsFunc(prev.bundles[rule.CACert].cas, wasRemoved)
	})
}

// indexCertificateRules indexes the rules by SAN. Each client's rules stay in file order.
func indexCertificateRules(clients map[string]*Client) map[SAN][]CertificateMatch {
	rules := map[SAN][]CertificateMatch{}
	for _, c := range clients {
		for _, rule := range c.Certificates {
			rules[rule.SAN] = append(rules[rule.SAN], CertificateMatch{Client: c, Rule: rule, Credential: rule.Name()})
		}
	}
	return rules
}
