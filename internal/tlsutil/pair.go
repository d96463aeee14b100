package tlsutil

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"
)

// LoadPair reads a certificate and its private key from PEM files. The file of the certificate may have others too, in
// any order: those that signed it, and older ones of the same key.
func LoadPair(certFile, keyFile string) (tls.Certificate, error) {
	certPEM, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	keyPEM, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	if hasPassphrase(keyPEM) {
		return tls.Certificate{}, fmt.Errorf("the private key in %s has a passphrase, which `openssl pkey -in OLD -out NEW` removes", keyFile)
	}
	return sortedPair(certPEM, keyPEM)
}

// hasPassphrase reports whether the first private key, which is the one that Go would use, is encrypted.
func hasPassphrase(keyPEM []byte) bool {
	for block, rest := pem.Decode(keyPEM); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			isPKCS8 := block.Type == "ENCRYPTED PRIVATE KEY"                       // RFC 7468 section 11
			isOlder := strings.HasSuffix(block.Headers["Proc-Type"], ",ENCRYPTED") // RFC 1421 section 4.6.1.1
			return isPKCS8 || isOlder
		}
	}
	return false
}

// sortedPair returns the certificate that fits the private key, followed by the others in the order in which they
// signed each other. Some clients need that order (RFC 5246 section 7.4.2).
func sortedPair(certPEM, keyPEM []byte) (tls.Certificate, error) {
	var all [][]byte
	var best tls.Certificate
	for block, rest := pem.Decode(certPEM); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		all = append(all, block.Bytes)
		pair, err := tls.X509KeyPair(pem.EncodeToMemory(block), keyPEM)
		if err != nil {
			continue // a certificate of another key
		}
		if best.Leaf == nil || isBetter(pair.Leaf, best.Leaf) {
			best = pair
		}
	}
	if best.Leaf == nil {
		return tls.X509KeyPair(certPEM, keyPEM) // its error says what is wrong
	}
	best.Certificate = sortedChain(best.Leaf, all)
	return best, nil
}

// isBetter reports whether a should be shown to others rather than b, if both fit the private key: the one that ends
// last, but none that is not valid yet. One of an authority is only shown if there is no other, because some people
// have made their authority and its first certificate with the same key.
func isBetter(a, b *x509.Certificate) bool {
	if a.IsCA != b.IsCA {
		return b.IsCA
	}
	now := time.Now()
	aBegan, bBegan := now.After(a.NotBefore), now.After(b.NotBefore)
	if aBegan != bBegan {
		return aBegan
	}
	return a.NotAfter.After(b.NotAfter)
}

// sortedChain returns leaf, then those of the given certificates that signed it, then those that signed these, and so
// on. The others come last, and are not left out: Go cannot check every signature, such as one with SHA-1.
func sortedChain(leaf *x509.Certificate, certificates [][]byte) [][]byte {
	chain := [][]byte{leaf.Raw}
	others := slices.DeleteFunc(slices.Clone(certificates), func(der []byte) bool { return bytes.Equal(der, leaf.Raw) })
	for signed := []*x509.Certificate{leaf}; len(signed) > 0; signed = signed[1:] {
		others = slices.DeleteFunc(others, func(der []byte) bool {
			authority, err := x509.ParseCertificate(der)
			if err != nil || signed[0].CheckSignatureFrom(authority) != nil {
				return false
			}
			chain = append(chain, der)
			signed = append(signed, authority)
			return true
		})
	}
	return append(chain, others...)
}
