package tlsutil

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"signet/internal/regularfile"
)

// MaxFileSize is the size limit of a certificate or key file.
const MaxFileSize = 16 << 20

// A Bundle holds the certificates of one file.
type Bundle struct {
	// Certificates holds the usable certificates in file order. It is never empty.
	Certificates []*x509.Certificate
	// Warnings describes what was skipped, and what was loaded although it looks disabled.
	// Each warning names the file.
	Warnings []string
	// Damage is non-nil if a certificate is truncated or corrupt, which may mean that the
	// file is still being written. That certificate also appears in Warnings.
	Damage error

	// unparsed holds the well-formed certificates, other than roots, that crypto/x509
	// rejects. A peer that uses another TLS library may need them to build a chain.
	unparsed [][]byte
}

// ParseBundle parses the contents of a certificate file. It is the only parser for the
// certificate files that settings and flags name. It skips what it cannot use, and fails
// only if no certificate remains. The name argument identifies the file in messages.
func ParseBundle(name string, data []byte) (*Bundle, error) {
	if len(data) > MaxFileSize {
		return nil, errTooLarge(name)
	}

	const maxWarnings = 10
	b := &Bundle{}
	var skipped, trusted []string
	count := 0
	text := decodeText(data)
	blocks := findBlocks(text)
	for _, block := range blocks {
		problem, damaged := b.add(block)
		if problem == "" {
			if block.prefixed && block.label == "CERTIFICATE" && len(trusted) < maxWarnings {
				trusted = append(trusted, fmt.Sprintf("line %d: the certificate is trusted despite the text before its BEGIN marker; to disable it, start its BEGIN and END lines with #", block.line))
			}
			continue
		}

		if damaged && b.Damage == nil {
			b.Damage = fmt.Errorf("%s: line %d: %s", name, block.line, problem)
		}
		if count++; count <= maxWarnings {
			skipped = append(skipped, fmt.Sprintf("line %d: %s", block.line, problem))
		}
	}
	if count > maxWarnings {
		skipped = append(skipped, fmt.Sprintf("%d more blocks cannot be used", count-maxWarnings))
	}

	if len(b.Certificates) == 0 {
		if allCommentedOut(text, blocks) {
			return nil, fmt.Errorf("no certificate in %s: %w", name, errCommentedOut)
		}
		if len(skipped) == 0 {
			return nil, fmt.Errorf("no certificate in %s: %s", name, mustBePEM)
		}
		return nil, fmt.Errorf("no certificate in %s can be used: %s", name, strings.Join(skipped, "; "))
	}

	if strings.Contains(text, "\x30\x82") { // starts every certificate in DER, and is invalid UTF-8
		skipped = append(skipped, "part of the file is binary, so it is skipped; "+mustBePEM)
	}
	if endsInBeginMarker(text) {
		skipped = append(skipped, "the file ends in the middle of a BEGIN marker, so it may be truncated")
	}
	for _, problem := range slices.Concat(skipped, trusted) {
		b.Warnings = append(b.Warnings, name+": "+problem)
	}
	return b, nil
}

const mustBePEM = "the file must be PEM, with each certificate after " + beginMarker

var errCommentedOut = errors.New("every certificate is commented out")

func errTooLarge(name string) error {
	return fmt.Errorf("%s is larger than %d MiB; check that it is a PEM file", name, MaxFileSize>>20)
}

// add adds the certificate in a block to b, or returns the reason why it cannot. Blocks of
// other kinds, such as private keys, are not a problem.
func (b *Bundle) add(block block) (problem string, damaged bool) {
	const truncated = "the certificate is truncated or corrupt, or is not a single X.509 certificate"
	switch {
	case block.label == "PKCS7" || strings.HasSuffix(block.label, " CERTIFICATE"):
		return "the " + block.label + " block is skipped; " + mustBePEM, false
	case block.label != "CERTIFICATE":
		return "", false
	case block.orphan:
		return "the certificate that ends here has no BEGIN marker, so it is skipped (if that is intended, start this line with # too)", false
	case block.decoded == nil:
		return truncated, true
	}

	der := block.decoded.Bytes
	certificate, err := x509.ParseCertificate(der)
	if err == nil {
		b.Certificates = append(b.Certificates, certificate)
		return "", false
	}

	var outline certificateOutline
	if rest, err := asn1.Unmarshal(der, &outline); err != nil || len(rest) > 0 {
		return truncated, true
	}
	if !bytes.Equal(outline.TBS.Issuer.FullBytes, outline.TBS.Subject.FullBytes) {
		b.unparsed = append(b.unparsed, der)
	}

	var subject pkix.RDNSequence
	_, _ = asn1.Unmarshal(outline.TBS.Subject.FullBytes, &subject) // if this fails, the line still identifies the certificate
	return fmt.Sprintf("the certificate of %.200q cannot be used: %.200v", subject.String(), err), false
}

// A certificateOutline is the structure of a certificate (RFC 5280 section 4.1), without
// any constraint on the values.
type certificateOutline struct {
	TBS struct {
		Version                                            int `asn1:"optional,explicit,default:0,tag:0"`
		SerialNumber, Signature, Issuer, Validity, Subject asn1.RawValue
	}
	SignatureAlgorithm asn1.RawValue
	SignatureValue     asn1.BitString
}

// ReadBundle reads and parses a certificate file, which must be a regular file. It is meant
// for checks, which must neither block on a pipe nor consume its contents.
func ReadBundle(path string) (*Bundle, error) {
	// Even opening a named pipe would release its writer, whose data would then be lost.
	if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		return nil, fmt.Errorf("%s is a named pipe, not a regular file", path)
	}
	data, err := regularfile.Read(path, MaxFileSize)
	if err != nil {
		return nil, err
	}
	return ParseBundle(path, data)
}

// Pool returns a pool of the bundle's certificates.
func (b *Bundle) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	for _, certificate := range b.Certificates {
		pool.AddCert(certificate)
	}
	return pool
}

// LastToExpire returns the certificate that expires last.
func (b *Bundle) LastToExpire() *x509.Certificate {
	return slices.MaxFunc(b.Certificates, func(x, y *x509.Certificate) int { return x.NotAfter.Compare(y.NotAfter) })
}
