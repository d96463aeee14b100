package setup_test

import (
	"errors"
	"net"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"signet/admin/setup"
	"signet/testutil/filetest"
)

// TestConfiguration makes a signet.yaml from options. The text must have the lines that follow from
// these options. Package config, which parses signet.yaml, has tests of its own.
func TestConfiguration(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		options setup.Options
		want    []string // parts of signet.yaml
	}{
		"for production, with TLS everywhere": {
			options: setup.Options{Issuer: "https://tokens.example.com", Vault: "https://vault:8200", Redis: "redis.example.com:6379"},
			want:    []string{"issuer: \"https://tokens.example.com\"\n", "tls: {}", "keeper:"},
		},
		"to try it on this machine, without TLS": {
			options: setup.Options{Issuer: "http://127.0.0.1:8081", Vault: "http://127.0.0.1:8200", Redis: "localhost:6379"},
			want:    []string{`listen: {address: "127.0.0.1:8081"}`, "insecure: true # no TLS: Vault", "insecure: true # no TLS\n"},
		},
		"an http issuer without a port": {
			options: setup.Options{Issuer: "http://127.0.0.1", Vault: "https://v", Redis: "r:1"},
			want:    []string{`listen: {address: "127.0.0.1:80"}`},
		},
		"an issuer with the usual port of metrics": {
			options: setup.Options{Issuer: "http://127.0.0.1:9090", Vault: "https://v", Redis: "r:1"},
			want:    []string{`listen: {address: "127.0.0.1:9090"}`, `ops: {address: "127.0.0.1:9`},
		},
		"a deployment with a name": {
			options: setup.Options{Name: "shop", Issuer: "https://t", Vault: "https://v", Redis: "r:1"},
			want:    []string{"name: \"shop\"", "{name: shop-es256}"},
		},
		"redis:// for no TLS to another machine": {
			options: setup.Options{Issuer: "https://t", Vault: "https://v", Redis: "redis://r:1"},
			want:    []string{`["r:1"]`, "insecure: true"},
		},
		"rediss:// for TLS on this machine": {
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
				t.Errorf("%s: no %q in\n%s", name, part, text)
			}
		}
	}
}

// TestFreeAddress asks for an address at which another program listens, and for one that is free.
func TestFreeAddress(t *testing.T) {
	t.Parallel()
	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = other.Close() })
	taken := other.Addr().String()
	free := setup.FreeAddress(t.Context(), taken, "")
	if free == taken || !strings.HasPrefix(free, "127.0.0.1:") || !setup.IsFree(t.Context(), free) {
		t.Errorf("%s is taken, and the free address is %s", taken, free)
	}
	if again := setup.FreeAddress(t.Context(), free, ""); again != free {
		t.Errorf("%s is free, and another address was chosen: %s", free, again)
	}
}

// TestConfigurationRefuses gives options that cannot be used. Each must lead to an OptionError, and
// the error must not repeat the password "secret".
func TestConfigurationRefuses(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]setup.Options{
		"a password in Redis' address":  {Issuer: "https://t", Vault: "https://v", Redis: "redis://:secret@r:1"},
		"a Redis user without password": {Issuer: "https://t", Vault: "https://v", Redis: "signet@r:1"},
		"another scheme for Redis":      {Issuer: "https://t", Vault: "https://v", Redis: "http://r:1"},
		"an issuer that is not a URL":   {Issuer: "tokens", Vault: "https://v", Redis: "r:1"},
		"a password that contains an @": {Issuer: "https://t", Vault: "https://v", Redis: "u:x@secret@r:1"},
	} {
		_, err := options.Configuration(t.Context())
		if _, ok := errors.AsType[*setup.OptionError](err); !ok {
			t.Errorf("%s: %v, want an OptionError", name, err)
			continue
		}
		if strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: the error has the password: %v", name, err)
		}
	}
}

// TestConfigurationFromEnvironment gives the options that come from environment variables, and two
// files of authorities. The service will run without these variables, so signet.yaml or files
// beside it must have their values. Only the owner of the first file of authorities can read it, so the
// service needs a copy. All users can read the second file, so signet.yaml must name that file itself.
func TestConfigurationFromEnvironment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	privateCA := filepath.Join(dir, "ca.pem")
	filetest.Write(t, privateCA, "PEM")
	const readableCA = "/etc/passwd" // stands for a file of authorities that every user can read
	options := setup.Options{
		Dir: filepath.Join(dir, "signet"), Issuer: "https://t", Vault: "https://v", Redis: "signet@r:1", RedisCA: readableCA,
		RedisPassword: "pass", VaultNamespace: "team/a", VaultCACert: privateCA,
	}
	files, err := options.Configuration(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	text := string(files["signet.yaml"])
	for _, part := range []string{
		`ca_cert: "vault-ca.pem"`,
		`namespace: "team/a"`,
		`username: "signet"`,
		"password: {file: credentials/redis_password}",
		`tls: {ca_cert: "/etc/passwd"}`,
	} {
		if !strings.Contains(text, part) {
			t.Errorf("no %s in\n%s", part, text)
		}
	}
	delete(files, "signet.yaml")
	want := setup.Files{"vault-ca.pem": []byte("PEM"), "credentials/redis_password": []byte("pass\n")}
	if !reflect.DeepEqual(files, want) {
		t.Errorf("files %q, want %q", files, want)
	}
}
