package setup_test

import (
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"signet/admin/setup"
	"signet/config"
	"signet/signer"
	"signet/testutil"
	"signet/testutil/expect"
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
	if freeAddr == usedAddr {
		t.Errorf("got %s, which is in use", freeAddr)
	}
	if !strings.HasPrefix(freeAddr, "127.0.0.1:") {
		t.Errorf("got %s, want an address on 127.0.0.1", freeAddr)
	}
	expect.Equal(t, freeAddr+" is free", setup.IsFree(t.Context(), freeAddr), true)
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
	expect.Equal(t, "files", files, want)
}

// generate returns the parsed signet.yaml for o. It contacts neither Vault nor Redis.
func generate(t *testing.T, o setup.Options) (*config.Config, error) {
	t.Helper()
	o.Dir, o.Issuer, o.Vault = t.TempDir(), "https://tokens.example.com", "https://vault.example.com"
	files, err := o.Configuration(t.Context())
	if err != nil {
		return nil, err
	}
	return config.Parse(filepath.Join(o.Dir, "signet.yaml"), files["signet.yaml"])
}

func TestEveryAlgorithm(t *testing.T) {
	t.Parallel()
	for _, alg := range signer.Algorithms() {
		cfg, err := generate(t, setup.Options{Name: "shop", Redis: "r:1", Algorithm: string(alg)})
		if err != nil {
			t.Fatalf("%s: %v", alg, err)
		}
		wantName, wantBits := "shop-"+strings.ToLower(string(alg)), 0
		if alg.RSA() {
			wantBits = 3072
		}
		ring := cfg.Rings[0]
		expect.Equal(t, string(alg)+": Name", ring.Name, wantName)
		expect.Equal(t, string(alg)+": Algorithm", ring.Algorithm, alg)
		expect.Equal(t, string(alg)+": RSABits", ring.RSABits, wantBits)
		if got := cfg.Keys.PublishPostQuantum; got != alg.PostQuantum() {
			t.Errorf("%s: got publish_post_quantum %v", alg, got)
		}
	}
}

func TestRedisURLs(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]struct {
		address, user string
		tls           bool
	}{
		"redis://r.example.com:7000/0":            {address: "r.example.com:7000"},
		"redis://r.example.com:7000/":             {address: "r.example.com:7000"},
		"redis://r.example.com":                   {address: "r.example.com:6379"},
		"rediss://r.example.com/0":                {address: "r.example.com:6379", tls: true},
		"rediss://default@r.example.com:25061":    {address: "r.example.com:25061", user: "default", tls: true},
		"rediss://default:@r.example.com:25061/0": {address: "r.example.com:25061", user: "default", tls: true},
		"rediss://:@r.example.com":                {address: "r.example.com:6379", tls: true},
		"rediss://team%2Fa@r.example.com":         {address: "r.example.com:6379", user: "team/a", tls: true},
		"rediss://[2001:db8::1]/0":                {address: "[2001:db8::1]:6379", tls: true},
		"signet@r.example.com:7000":               {address: "r.example.com:7000", user: "signet", tls: true},
		"r.example.com":                           {address: "r.example.com:6379", tls: true},
		"localhost":                               {address: "localhost:6379"},
		"[::1]:7000":                              {address: "[::1]:7000"},
	} {
		cfg, err := generate(t, setup.Options{Redis: url, RedisPassword: "pass"})
		if err != nil {
			t.Errorf("%s: %v", url, err)
			continue
		}

		expect.Equal(t, url+": Addresses", cfg.Redis.Addresses, []string{want.address})
		expect.Equal(t, url+": Username", cfg.Redis.Username, want.user)
		expect.Equal(t, url+": TLS", cfg.Redis.TLS != nil, want.tls)
	}
}

func TestRejectedRedisURLs(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"redis://r:1/2":                  "uses database 0",
		"rediss://default:hunter2@r:1/0": "remove the password",
		"redis://hunter2@r:1":            "REDIS_PASSWORD is not set",
		"redis://u:hunter2/x@r:1":        "want [USER@]HOST[:PORT]",
		"redis://u:12/hunter2@r:1":       "want [USER@]HOST[:PORT]",
		"redis://u:12#hunter2@r:1":       "want [USER@]HOST[:PORT]",
		"redis://r:1?password=hunter2":   "parameters are not supported",
		"redis://r:1/0?ssl=true":         "parameters are not supported",
		"r:6380,password=hunter2":        "want [USER@]HOST[:PORT]",
		"unix:///run/redis.sock":         "want [USER@]HOST[:PORT]",
		"redis://":                       "want [USER@]HOST[:PORT]",
		"6379":                           "want [USER@]HOST[:PORT]",
		"r1,r2:6379":                     "want [USER@]HOST[:PORT]",
		"2001:db8::1":                    "want [USER@]HOST[:PORT]",
	} {
		_, err := generate(t, setup.Options{Redis: url})
		if _, ok := errors.AsType[*setup.OptionError](err); !ok {
			t.Errorf("%s: got %v, want an OptionError", url, err)
			continue
		}
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error lacks %q: %v", url, want, err)
		}
		if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the error reveals the password: %v", url, err)
		}
	}
}
