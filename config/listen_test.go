package config_test

import (
	"testing"

	"signet/config"
)

func TestDefaultListener(t *testing.T) {
	const rest = `
issuer: https://tokens.example.com
vault: {address: "https://vault.example.com:8200", auth: {method: token_file, token_file: token}}
rings: [{name: signet-es256}]
redis: {tls: {}}
`
	for _, c := range []struct {
		listen, container string
		wantAddress       string
		wantError         bool
	}{
		{"", "", "127.0.0.1:8080", false},
		{"", "false", "127.0.0.1:8080", false},
		{"trusted_proxies: [127.0.0.1, 127.0.0.0/8, '::1']", "", "127.0.0.1:8080", false},
		{"trusted_proxies: [127.0.0.1, 10.0.0.7]", "", "127.0.0.1:8080", true},
		{"trusted_proxies: [127.0.0.1/1]", "", "127.0.0.1:8080", true},
		{"trusted_proxies: ['::1/64']", "", "127.0.0.1:8080", true},
		{"trusted_proxies: [10.0.0.7], address: ':8080'", "", ":8080", false},
		{"trusted_proxies: [10.0.0.7], address: '127.0.0.1:8080'", "", "127.0.0.1:8080", false}, // behind a chain of proxies
		{"trusted_proxies: [10.0.0.7], tls: {cert: c, key: k}", "", ":8080", false},
		{"trusted_proxies: [10.0.0.7]", "true", ":8080", false},
		{"address: '127.0.0.1:1'", "true", "127.0.0.1:1", false},
	} {
		t.Setenv("SIGNET_CONTAINER", c.container)
		cfg, err := config.Parse("signet.yaml", []byte("listen: {"+c.listen+"}"+rest))
		if err != nil { // an operator's command must be able to load the file
			t.Fatalf("%+v: %v", c, err)
		}
		if cfg.Listen.Address != c.wantAddress {
			t.Errorf("%+v: got the address %q", c, cfg.Listen.Address)
		}
		if err := cfg.CheckProxies(); (err != nil) != c.wantError {
			t.Errorf("%+v: got the error %v", c, err)
		}
	}
}
