package pemtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/url"
	"strings"
	"testing"
	"time"
)

// A Certificate is a CA or client certificate with its private key.
type Certificate struct {
	// Chain holds the certificate followed by its intermediates, as sent in a handshake.
	Chain []*x509.Certificate

	key  *ecdsa.PrivateKey
	root bool
}

// NewCA returns a root CA. All root CAs have the same subject name, so they differ only in
// their keys. The optional changes are applied to the certificate template before it is signed.
func NewCA(tb testing.TB, changes ...func(*x509.Certificate)) *Certificate {
	tb.Helper()
	return create(tb, nil, caTemplate("root"), changes...)
}

// Unusable returns a PEM-encoded root CA that is well formed, but that crypto/x509 rejects
// because its serial number is negative.
func Unusable(tb testing.TB) string {
	tb.Helper()
	const beforeSerial = "\xa0\x03\x02\x01\x02\x02\x01" // the version, and the serial number's tag and length
	ca := NewCA(tb, func(c *x509.Certificate) { c.SerialNumber = big.NewInt(1) })
	return encode("CERTIFICATE", []byte(strings.Replace(string(ca.Chain[0].Raw), beforeSerial+"\x01", beforeSerial+"\xff", 1)))
}

// Intermediate returns an intermediate CA signed by c. The optional changes are applied to
// the certificate template before it is signed.
func (c *Certificate) Intermediate(tb testing.TB, changes ...func(*x509.Certificate)) *Certificate {
	tb.Helper()
	return create(tb, c, caTemplate("intermediate"), changes...)
}

func caTemplate(name string) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		NotAfter: time.Now().Add(24 * time.Hour),
	}
}

// Issue returns a client certificate that is signed by c and expires in an hour. Its
// subject alternative name is san, which may be a URI or a DNS name. The optional changes
// are applied to the certificate template before it is signed.
func (c *Certificate) Issue(tb testing.TB, san string, changes ...func(*x509.Certificate)) *Certificate {
	tb.Helper()
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "client"}, NotAfter: time.Now().Add(time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if scheme, rest, ok := strings.Cut(san, ":"); ok {
		template.URIs = []*url.URL{{Scheme: scheme, Opaque: rest}} // preserves the URI verbatim
	} else {
		template.DNSNames = []string{san}
	}
	return create(tb, c, template, changes...)
}

// ExpiresIn returns a template change, for use with Issue or Intermediate, that makes the
// certificate expire after d. A negative d produces an expired certificate.
func ExpiresIn(d time.Duration) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.NotAfter = time.Now().Add(d) }
}

func create(tb testing.TB, issuer *Certificate, template *x509.Certificate, changes ...func(*x509.Certificate)) *Certificate {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	template.NotBefore = time.Now().Add(-time.Hour)
	for _, change := range changes {
		change(template)
	}
	parent, parentKey := template, key
	if issuer != nil {
		parent, parentKey = issuer.Chain[0], issuer.key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), parentKey)
	if err != nil {
		tb.Fatal(err)
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		tb.Fatal(err)
	}
	c := &Certificate{Chain: []*x509.Certificate{parsed}, key: key, root: issuer == nil}
	if issuer != nil && !issuer.root {
		c.Chain = append(c.Chain, issuer.Chain...)
	}
	return c
}

// PEM returns the PEM-encoded certificate chain.
func (c *Certificate) PEM() string {
	var text strings.Builder
	for _, certificate := range c.Chain {
		text.WriteString(encode("CERTIFICATE", certificate.Raw))
	}
	return text.String()
}

// KeyPEM returns the PEM-encoded private key.
func (c *Certificate) KeyPEM(tb testing.TB) string {
	tb.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(c.key)
	if err != nil {
		tb.Fatal(err)
	}
	return encode("PRIVATE KEY", der)
}

// TLS returns the chain and key for a tls.Config.
func (c *Certificate) TLS() *tls.Certificate {
	pair := &tls.Certificate{PrivateKey: c.key, Leaf: c.Chain[0]}
	for _, certificate := range c.Chain {
		pair.Certificate = append(pair.Certificate, certificate.Raw)
	}
	return pair
}
