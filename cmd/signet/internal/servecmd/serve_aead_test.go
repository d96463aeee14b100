package servecmd

import (
	"crypto/tls"
	"crypto/x509"
	"regexp"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/pemtest"
)

func TestAEADOnly(t *testing.T) {
	t.Parallel()
	cert, key := pemtest.Pair(t, "localhost")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(cert))

	for name, c := range map[string]struct {
		setting string
		wantCBC bool
	}{"default": {"", true}, "set": {", aead_only: true", false}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, vault := clitest.FakeTransit(t)
			listen := `drain: 0s, tls: {cert: cert.pem, key: key.pem}, mtls: {address: "127.0.0.1:0", url: "https://mtls.example.com"}` + c.setting
			files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), listen)
			files["cert.pem"], files["key.pem"] = cert, key
			r := startServe(t, clitest.WriteConfig(t, files), secret)
			r.waitListening()
			mtls := regexp.MustCompile(`"mtls":"([^"]+)"`).FindStringSubmatch(r.log.String())[1]

			for listener, address := range map[string]string{"public": r.public, "mtls": mtls} {
				for suite, want := range map[uint16]bool{
					tls.TLS_AES_128_GCM_SHA256:                        true,
					tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256:       true,
					tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384:       true,
					tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: true,
					tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA:          c.wantCBC,
					tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA:          c.wantCBC,
				} {
					offer := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}
					if suite != tls.TLS_AES_128_GCM_SHA256 {
						offer.MinVersion, offer.MaxVersion, offer.CipherSuites = tls.VersionTLS12, tls.VersionTLS12, []uint16{suite}
					}
					conn, err := (&tls.Dialer{Config: offer}).DialContext(t.Context(), "tcp", address)

					if err == nil {
						_ = conn.Close()
					}
					if (err == nil) != want {
						t.Errorf("%s listener, %s: got error %v, want accepted = %t", listener, tls.CipherSuiteName(suite), err, want)
					}
				}
			}
		})
	}
}
