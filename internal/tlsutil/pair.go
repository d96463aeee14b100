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

// LoadPair reads a certificate and its private key from PEM files. certFile may also
// contain the chain and older certificates for the same key, in any order.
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
		return tls.Certificate{}, fmt.Errorf("the private key in %s has a passphrase; remove the passphrase with `openssl pkey -in OLD -out NEW`", keyFile)
	}
	return sortedPair(certPEM, keyPEM)
}

// hasPassphrase reports whether the first private key in keyPEM is encrypted. Later keys do
// not matter, because crypto/tls uses only the first.
func hasPassphrase(keyPEM []byte) bool {
	for block, rest := pem.Decode(keyPEM); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			pkcs8 := block.Type == "ENCRYPTED PRIVATE KEY"                        // RFC 7468 section 11
			legacy := strings.HasSuffix(block.Headers["Proc-Type"], ",ENCRYPTED") // RFC 1421 section 4.6.1.1
			return pkcs8 || legacy
		}
	}
	return false
}

// sortedPair returns the certificate that matches the private key, together with its chain.
// The chain is sorted so that each certificate is followed by its issuer, as some clients
// require (RFC 5246 section 7.4.2).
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
			continue // the certificate is for a different key
		}
		if best.Leaf == nil || preferLeaf(pair.Leaf, best.Leaf) {
			best = pair
		}
	}
	if best.Leaf == nil {
		return tls.X509KeyPair(certPEM, keyPEM) // let crypto/tls describe the problem
	}
	best.Certificate = sortedChain(best.Leaf, all)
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
func sortedChain(leaf *x509.Certificate, certificates [][]byte) [][]byte {
	chain := [][]byte{leaf.Raw}
	others := slices.DeleteFunc(slices.Clone(certificates), func(der []byte) bool { return bytes.Equal(der, leaf.Raw) })
	for queue := []*x509.Certificate{leaf}; len(queue) > 0; queue = queue[1:] {
		others = slices.DeleteFunc(others, func(der []byte) bool {
			issuer, err := x509.ParseCertificate(der)
			if err != nil || queue[0].CheckSignatureFrom(issuer) != nil {
				return false
			}
			chain = append(chain, der)
			queue = append(queue, issuer)
			return true
		})
	}
	return append(chain, others...)
}
