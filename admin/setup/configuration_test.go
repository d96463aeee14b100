package setup_test

import (
	"errors"
	"net"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"signet/admin/setup"
	"signet/config"
	"signet/testutil"
)

// This test checks only the generated text. Parsing is covered by the tests in package
// config.
func TestConfiguration(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		options setup.Options
		want    []string // substrings of signet.yaml
	}{
		"production with TLS": {
			options: setup.Options{Issuer: "https://tokens.example.com", Vault: "https://vault:8200", Redis: "redis.example.com:6379"},
			want:    []string{"issuer: \"https://tokens.example.com\"\n", "tls: {}", "keeper:"},
		},
		"local trial without TLS": {
			options: setup.Options{Issuer: "http://127.0.0.1:8081", Vault: "http://127.0.0.1:8200", Redis: "localhost:6379"},
			want:    []string{`listen: {address: "127.0.0.1:8081"}`, "insecure: true # no TLS: Vault", "insecure: true # no TLS\n"},
		},
		"http issuer without a port": {
			options: setup.Options{Issuer: "http://127.0.0.1", Vault: "https://v", Redis: "r:1"},
			want:    []string{`listen: {address: "127.0.0.1:80"}`},
		},
		"issuer on the default ops port": {
			options: setup.Options{Issuer: "http://127.0.0.1:9090", Vault: "https://v", Redis: "r:1"},
			want:    []string{`listen: {address: "127.0.0.1:9090"}`, `ops: {address: "127.0.0.1:9`},
		},
		"named deployment": {
			options: setup.Options{Name: "shop", Issuer: "https://t", Vault: "https://v", Redis: "r:1"},
			want:    []string{"name: \"shop\"", "{name: shop-es256}"},
		},
		"remote Redis without TLS": {
			options: setup.Options{Issuer: "https://t", Vault: "https://v", Redis: "redis://r:1"},
			want:    []string{`["r:1"]`, "insecure: true"},
		},
		"local Redis with TLS": {
			options: setup.Options{Issuer: "https://t", Vault: "https://v", Redis: "rediss://127.0.0.1:1"},
			want:    []string{`["127.0.0.1:1"]`, "tls: {}"},
		},
	} {
		files, err := c.options.Configuration(t.Context())
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		text := string(files["signet.yaml"])
		for _, part := range c.want {
			if !strings.Contains(text, part) {
				t.Errorf("%s: %q missing from\n%s", name, part, text)
			}
		}
	}
}

func TestRateLimitIsOnlySuggested(t *testing.T) {
	t.Parallel()
	options := setup.Options{Issuer: "https://t.example.com", Vault: "https://v", Redis: "r:1"}
	files, err := options.Configuration(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	written := string(files["signet.yaml"])
	for text, want := range map[string]int{written: 0, strings.Replace(written, "# tokens:", "tokens:", 1): 600} {
		cfg, err := config.Parse("signet.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if cfg.Tokens.PerMinute != want {
			t.Errorf("got a limit of %d, want %d from\n%s", cfg.Tokens.PerMinute, want, text)
		}
	}
}

func TestFreeAddress(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	usedAddr := listener.Addr().String()
	freeAddr := setup.FreeAddress(t.Context(), usedAddr, "")
	if freeAddr == usedAddr || !strings.HasPrefix(freeAddr, "127.0.0.1:") || !setup.IsFree(t.Context(), freeAddr) {
		t.Errorf("%s is in use: got %s, want a free address on the same host", usedAddr, freeAddr)
	}
	if got := setup.FreeAddress(t.Context(), freeAddr, ""); got != freeAddr {
		t.Errorf("%s is free: got %s, want the same address", freeAddr, got)
	}
}

// The errors must not echo the password, which is "secret" in these cases.
func TestConfigurationRejectsInvalidOptions(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]setup.Options{
		"password in the Redis address": {Issuer: "https://t", Vault: "https://v", Redis: "redis://:secret@r:1"},
		"Redis user without a password": {Issuer: "https://t", Vault: "https://v", Redis: "signet@r:1"},
		"unknown Redis scheme":          {Issuer: "https://t", Vault: "https://v", Redis: "http://r:1"},
		"issuer is not a URL":           {Issuer: "tokens", Vault: "https://v", Redis: "r:1"},
		"password containing @":         {Issuer: "https://t", Vault: "https://v", Redis: "u:x@secret@r:1"},
	} {
		_, err := options.Configuration(t.Context())
		if _, ok := errors.AsType[*setup.OptionError](err); !ok {
			t.Errorf("%s: got %v, want an OptionError", name, err)
			continue
		}
		if strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: the error contains the password: %v", name, err)
		}
	}
}

// The service does not inherit the environment in which `signet init` ran, so values taken
// from that environment must be saved. A CA bundle that only its owner can read is copied,
// whereas a world-readable bundle is referenced at its original path.
func TestConfigurationFromEnvironment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	privateCA := filepath.Join(dir, "ca.pem")
	testutil.WriteFile(t, privateCA, "PEM")
	const readableCA = "/etc/passwd" // any world-readable file will do
	options := setup.Options{
		Dir: filepath.Join(dir, "signet"), Issuer: "https://t", Vault: "https://v", Redis: "signet@r:1", RedisCA: readableCA,
		RedisPassword: "pass", VaultNamespace: "team/a", VaultCACert: privateCA, VaultServerName: "vault.internal",
	}
	files, err := options.Configuration(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	text := string(files["signet.yaml"])
	for _, part := range []string{
		`ca_cert: "vault-ca.pem"`,
		`tls: {server_name: "vault.internal"}`,
		`namespace: "team/a"`,
		`username: "signet"`,
		"password: {file: credentials/redis_password}",
		`tls: {ca_cert: "/etc/passwd"}`,
	} {
		if !strings.Contains(text, part) {
			t.Errorf("%s missing from\n%s", part, text)
		}
	}
	delete(files, "signet.yaml")
	want := setup.Files{"vault-ca.pem": []byte("PEM"), "credentials/redis_password": []byte("pass\n")}
	if !reflect.DeepEqual(files, want) {
		t.Errorf("got files %q, want %q", files, want)
	}
}
