package tlsutil

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"
)

// LoadPair reads a certificate and its private key from PEM files. certFile may also
// contain the chain and older certificates for the same key, in any order.
func LoadPair(certFile, keyFile string) (tls.Certificate, error) {
	certData, err := readFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	keyData, err := readFile(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}

	bundle, err := ParseBundle(certFile, certData)
	if err != nil {
		return tls.Certificate{}, err
	}
	keyPEM, err := firstKey(keyFile, keyData)
	if err != nil {
		return tls.Certificate{}, err
	}
	return sortedPair(bundle, keyPEM)
}

// firstKey returns the first private key in a file, as PEM that crypto/tls can read.
func firstKey(name string, data []byte) ([]byte, error) {
	for _, b := range findBlocks(decodeText(data)) {
		if b.decoded == nil || !strings.HasSuffix(b.label, "PRIVATE KEY") {
			continue
		}
		pkcs8 := b.label == "ENCRYPTED PRIVATE KEY"                               // RFC 7468 section 11
		legacy := strings.HasSuffix(b.decoded.Headers["Proc-Type"], ",ENCRYPTED") // RFC 1421 section 4.6.1.1
		if pkcs8 || legacy {
			return nil, fmt.Errorf("the private key in %s has a passphrase; remove the passphrase with `openssl pkey -in OLD -out NEW`", name)
		}
		return pem.EncodeToMemory(&pem.Block{Type: b.label, Bytes: b.decoded.Bytes}), nil
	}

	return nil, fmt.Errorf("failed to find a complete private key in %s: the file must be PEM", name)
}

// sortedPair returns the certificate that matches the private key, together with its chain.
// The chain is sorted so that each certificate is followed by its issuer, as some clients
// require (RFC 5246 section 7.4.2).
func sortedPair(bundle *Bundle, keyPEM []byte) (tls.Certificate, error) {
	var best tls.Certificate
	var firstErr error
	for _, certificate := range bundle.Certificates {
		pair, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw}), keyPEM)
		if err != nil { // usually, the certificate is for a different key
			firstErr = cmp.Or(firstErr, err)
			continue
		}
		if best.Leaf == nil || preferLeaf(pair.Leaf, best.Leaf) {
			best = pair
		}
	}

	if best.Leaf == nil {
		if len(bundle.Warnings) > 0 { // the matching certificate may be one that was skipped
			firstErr = fmt.Errorf("%w (%s)", firstErr, bundle.Warnings[0])
		}
		return tls.Certificate{}, firstErr
	}
	best.Certificate = append(sortedChain(best.Leaf, bundle.Certificates), bundle.unparsed...)
	return best, nil
}

// preferLeaf reports whether certificate a should be presented rather than b when both
// match the key. It first prefers a non-CA certificate, because some users reuse a CA's key
// for the first leaf that the CA issues. It then prefers a certificate whose validity
// period has begun, and finally the one that expires later.
func preferLeaf(a, b *x509.Certificate) bool {
	if a.IsCA != b.IsCA {
		return b.IsCA
	}
	now := time.Now()
	aStarted, bStarted := now.After(a.NotBefore), now.After(b.NotBefore)
	if aStarted != bStarted {
		return aStarted
	}
	return a.NotAfter.After(b.NotAfter)
}

// sortedChain returns leaf followed by its issuers in breadth-first order. Any remaining
// certificates are appended rather than dropped. They may still belong to the chain,
// because Go cannot verify every kind of signature (SHA-1, for example).
func sortedChain(leaf *x509.Certificate, certificates []*x509.Certificate) (chain [][]byte) {
	sorted := []*x509.Certificate{leaf}
	others := slices.DeleteFunc(slices.Clone(certificates), leaf.Equal)
	for i := 0; i < len(sorted); i++ { // sorted grows
		others = slices.DeleteFunc(others, func(issuer *x509.Certificate) bool {
			if sorted[i].CheckSignatureFrom(issuer) != nil {
				return false
			}
			sorted = append(sorted, issuer)
			return true
		})
	}
	for _, certificate := range slices.Concat(sorted, others) {
		chain = append(chain, certificate.Raw)
	}
	return chain
}
