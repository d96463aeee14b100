package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"signet/clients"
)

// The mtls section of the benchmark compares two clients that differ only in how they
// authenticate. Both use the same replica, which terminates TLS on its public listener and
// on its mutual TLS listener.
const (
	certificateSAN = "bench.example.com"
	tlsClients     = `clients:
  - {id: secret, secrets: [%[1]q], %[3]s}
  - {id: mutual, certificates: [{ca_cert: ca.pem, dns: %[2]s}], %[3]s}
`
	tlsClientPolicy = `grants: [client_credentials], audiences: ["https://api.example.com"], scopes: [profile]`
)

// startTLSReplica starts the replica for the mtls section and adds a series for each of the
// two clients to seriesByName. The caller must stop the replica.
func startTLSReplica(ctx context.Context, s *stack, seriesByName map[string]series) (*replica, error) {
	ca, leaf, err := newCertificates()
	if err != nil {
		return nil, fmt.Errorf("creating certificates: %w", err)
	}
	secret := rand.Text() + rand.Text()
	if err := writeTLSFiles(s.dir, ca, leaf, secret); err != nil {
		return nil, fmt.Errorf("configuring the TLS replica: %w", err)
	}
	port, _, err := twoFreePorts()
	if err != nil {
		return nil, err
	}
	mtlsAddr := "127.0.0.1:" + port
	listen := fmt.Sprintf(`listen: {tls: {cert: tls.pem, key: tls-key.pem}, mtls: {address: "%[1]s", url: "https://%[1]s"}, `, mtlsAddr)
	r, err := s.startReplica(ctx, "tls", "listen: {", listen, "clients.yaml", "tls-clients.yaml")
	if err != nil {
		return nil, err
	}

	roots := x509.NewCertPool()
	roots.AddCert(ca.Leaf)
	add := func(name, addr, headers, form string, certificates ...tls.Certificate) {
		request := rawRequest("POST /oauth2/token", addr, headers+"Content-Type: application/x-www-form-urlencoded", form)
		ser := newFixedSeries(addr, request, accessTokenMarker, 1)
		ser.ops, ser.pid = r.ops, r.cmd.Process.Pid
		ser.tls = &tls.Config{RootCAs: roots, Certificates: certificates, MinVersion: tls.VersionTLS13}
		seriesByName[name] = ser
	}
	basic := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("secret:"+secret)) + "\r\n"
	add(seriesSecretOverTLS, r.public, basic, "grant_type=client_credentials")
	add(seriesMutualTLS, mtlsAddr, "", "grant_type=client_credentials&client_id=mutual", *leaf)
	return r, nil
}

func writeTLSFiles(dir string, ca, leaf *tls.Certificate, secret string) error {
	key, err := x509.MarshalPKCS8PrivateKey(leaf.PrivateKey)
	if err != nil {
		return err
	}
	for name, content := range map[string][]byte{
		"ca.pem":           pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Leaf.Raw}),
		"tls.pem":          pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Leaf.Raw}),
		"tls-key.pem":      pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"tls-clients.yaml": fmt.Appendf(nil, tlsClients, clients.Hash(secret), certificateSAN, tlsClientPolicy),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// newCertificates returns a CA certificate and a leaf certificate. The leaf serves as both
// the replica's server certificate and the client certificate.
func newCertificates() (ca, leaf *tls.Certificate, err error) {
	ca, err = newCertificate(&x509.Certificate{
		Subject: pkix.Name{CommonName: "bench CA"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil)
	if err != nil {
		return nil, nil, err
	}
	leaf, err = newCertificate(&x509.Certificate{
		DNSNames: []string{certificateSAN}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, ca)
	return ca, leaf, err
}

// newCertificate returns a certificate that is valid for a day. It is self-signed if issuer
// is nil.
func newCertificate(template *x509.Certificate, issuer *tls.Certificate) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Minute), time.Now().Add(24*time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		return nil, err
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: parsed}, nil
}
