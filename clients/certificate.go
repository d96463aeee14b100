package clients

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// ErrAmbiguousCertificate means that a certificate matches several clients and the request
// does not specify a client ID.
var ErrAmbiguousCertificate = errors.New("the certificate matches more than one client")

// Thumbprint returns the SHA-256 thumbprint (x5t#S256) of a DER-encoded certificate (RFC
// 8705 section 3.1).
func Thumbprint(der []byte) string {
	sum := sha256.Sum256(der)
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// A Certificate is the client certificate of a TLS connection. It caches the result of
// chain verification, so reuse it for all requests on the connection. It is safe for
// concurrent use.
type Certificate struct {
	Thumbprint string
	NotAfter   time.Time

	chain    []*x509.Certificate // leaf first
	sans     []SAN
	verified atomic.Pointer[verification]
}

// maxChainLength limits the number of signature checks that an unauthenticated caller can
// trigger.
const maxChainLength = 8

// NewCertificate returns the Certificate for a peer's chain, which must not be empty. The
// peer must have proved possession of the leaf's key in the TLS handshake.
func NewCertificate(chain []*x509.Certificate) *Certificate {
	leaf := chain[0]
	return &Certificate{
		Thumbprint: Thumbprint(leaf.Raw), NotAfter: leaf.NotAfter,
		chain: chain[:min(len(chain), maxChainLength)], sans: sansOf(leaf),
	}
}

// sansOf returns the URI and DNS subject alternative names of c, exactly as they are
// encoded. It does not use c.URIs, because crypto/x509 normalizes URIs when it parses them.
func sansOf(c *x509.Certificate) (sans []SAN) {
	types := map[int]string{2: "dns", 6: "uri"} // by GeneralName tag (RFC 5280 section 4.2.1.6)
	for _, extension := range c.Extensions {
		if !extension.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, 17}) {
			continue
		}
		var names []asn1.RawValue
		if _, err := asn1.Unmarshal(extension.Value, &names); err != nil {
			return nil
		}
		for _, name := range names {
			if name.Class == asn1.ClassContextSpecific && !name.IsCompound && types[name.Tag] != "" {
				sans = append(sans, SAN{Type: types[name.Tag], Value: string(name.Bytes)})
			}
		}
	}
	return sans
}

// CheckDates returns an error if c is not valid at the given time. The error reveals nothing
// about the clients file, so it may be sent to the caller.
func (c *Certificate) CheckDates(now time.Time) error {
	if notBefore := c.chain[0].NotBefore; now.Before(notBefore) {
		return fmt.Errorf("the certificate is not valid before %s", notBefore.UTC().Format(time.RFC3339))
	}
	if now.After(c.NotAfter) {
		return fmt.Errorf("the certificate expired at %s", c.NotAfter.UTC().Format(time.RFC3339))
	}
	return nil
}

// verify checks that c chains to one of the roots and is valid for client authentication.
// It returns the earliest expiration time of any certificate in the verified chain.
func (c *Certificate) verify(roots *x509.CertPool, now time.Time) (expiry time.Time, err error) {
	leaf := c.chain[0]
	if leaf.KeyUsage != 0 && leaf.KeyUsage&x509.KeyUsageDigitalSignature == 0 { // crypto/x509 does not check this
		return time.Time{}, errors.New("the key usage does not include digitalSignature")
	}
	intermediates := x509.NewCertPool()
	for _, ca := range c.chain[1:] {
		intermediates.AddCert(ca)
	}
	chains, err := leaf.Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return time.Time{}, err
	}
	if len(chains[0]) == 1 {
		return time.Time{}, errors.New("the certificate is itself in the CA file; self-signed certificates are not supported")
	}
	return slices.MinFunc(chains[0], func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter, nil
}

// A CertificateMatch pairs a client with the rule that allows a certificate to authenticate
// as that client.
type CertificateMatch struct {
	Client     *Client
	Rule       CertificateRule
	Credential string // Rule.Name(), precomputed for the hot path
}

// A verification is the cached result of matching a certificate against the rules in one
// snapshot of the registry.
type verification struct {
	generation  uint64
	from, until time.Time // the period during which this result may be reused
	matches     []CertificateMatch
	failure     error // error from the last rule that matched a SAN but failed verification
}

func (x *certificateIndex) match(c *Certificate, now time.Time) *verification {
	if v := c.verified.Load(); v != nil && v.generation == x.generation && !now.Before(v.from) && !now.After(v.until) {
		return v
	}
	v := &verification{generation: x.generation, from: now, until: c.NotAfter}
	results := map[string]error{} // verification results, keyed by CA file
	for _, san := range c.sans {
		for _, m := range x.rules[san] {
			err, done := results[m.Rule.CACert]
			if !done {
				var until time.Time
				if until, err = c.verify(x.bundles[m.Rule.CACert].pool, now); err == nil && until.Before(v.until) {
					v.until = until
				}
				results[m.Rule.CACert] = err
			}
			if err != nil {
				v.failure = fmt.Errorf("verifying %s for client %s against %s: %w", san.Value, m.Client.ID, m.Rule.CACert, err)
			} else {
				v.matches = append(v.matches, m)
			}
		}
	}
	c.verified.Store(v)
	return v
}

// AuthenticateCertificate returns the client that c identifies under the current rules, at
// the given time. If id is empty, c must match exactly one client. If no rule matches, but
// one of the certificate's SANs appears in a client entry or file that was rejected as
// invalid, the result is a placeholder client with Rejected set, as in
// [Registry.Authenticate].
//
// The only errors are ErrAmbiguousCertificate and errors that wrap ErrAuthentication. An
// error that wraps ErrAuthentication reveals details of the rules, so it may be logged but
// must not be sent to the caller.
func (r *Registry) AuthenticateCertificate(id string, c *Certificate, now time.Time) (CertificateMatch, error) {
	current := r.freshSnapshot()
	v := current.certificates.match(c, now)
	var found CertificateMatch
	for _, m := range v.matches {
		switch {
		case id != "" && m.Client.ID != id:
		case found.Client == nil:
			found = m
		case found.Client != m.Client:
			return CertificateMatch{}, ErrAmbiguousCertificate
		}
	}
	switch {
	case found.Client != nil:
		return found, nil
	case slices.ContainsFunc(c.sans, func(san SAN) bool { return san.Value != "" && current.rejectedWords[san.Value] }):
		return CertificateMatch{Client: &Client{ID: id, Rejected: true}}, nil
	case v.failure != nil:
		return CertificateMatch{}, fmt.Errorf("%w: %w", ErrAuthentication, v.failure)
	}
	const maxLogged = 4
	var names []string
	for _, san := range c.sans[:min(len(c.sans), maxLogged)] {
		names = append(names, san.Value)
	}
	return CertificateMatch{}, fmt.Errorf("%w: the client has no rule that matches any of the certificate's SANs: %.200q", ErrAuthentication, names)
}
