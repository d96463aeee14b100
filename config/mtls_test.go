package config_test

import (
	"strings"
	"testing"

	"signet/config"
)

func TestMTLS(t *testing.T) {
	const (
		baseConfig = `
issuer: https://tokens.example.com
vault: {address: "https://vault.example.com:8200", auth: {method: token_file, token_file: token}}
rings: [{name: signet-es256}]
redis: {tls: {}}
`
		origin    = "https://mtls.example.com:8443"
		publicTLS = "tls: {cert: /public.pem, key: /public-key.pem}, "
	)

	for listen, want := range map[string]config.MTLS{
		publicTLS: {},
		publicTLS + `mtls: {url: "` + origin + `/"}`:                                  {Address: ":8443", URL: origin, TLS: config.ServerTLS{Cert: "/public.pem", Key: "/public-key.pem"}},
		publicTLS + `mtls: {address: ":1", url: "` + origin + `", cert: /c, key: /k}`: {Address: ":1", URL: origin, TLS: config.ServerTLS{Cert: "/c", Key: "/k"}},
	} {
		c, err := config.Parse("signet.yaml", []byte("listen: {"+listen+"}"+baseConfig))
		if err != nil {
			t.Fatalf("%s: %v", listen, err)
		}
		if c.Listen.MTLS != want {
			t.Errorf("%s: got %+v, want %+v", listen, c.Listen.MTLS, want)
		}
	}

	for listen, want := range map[string]string{
		`mtls: {url: "` + origin + `"}`:                                        "listen.mtls.cert: is missing",
		publicTLS + `mtls: {url: "` + origin + `", cert: c}`:                   "listen.mtls.cert: is set without key",
		publicTLS + "mtls: {}":                                                 "listen.mtls.url",
		publicTLS + `mtls: {url: "http://mtls.example.com"}`:                   "listen.mtls.url: must be an https URL",
		publicTLS + `mtls: {url: "` + origin + `/tenant"}`:                     "listen.mtls.url: must be an https URL",
		publicTLS + `mtls: {url: "https://a:b@mtls.example.com"}`:              "listen.mtls.url: must be an https URL",
		publicTLS + `mtls: {url: "` + origin + `", address: ":8080"}`:          "another listener's address",
		publicTLS + `mtls: {url: "` + origin + `", address: "127.0.0.1:9090"}`: "another listener's address",
	} {
		if _, err := config.Parse("signet.yaml", []byte("listen: {"+listen+"}"+baseConfig)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", listen, err, want)
		}
	}
}
