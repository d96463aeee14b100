package setup_test

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/admin/setup"
	"signet/config"
	"signet/signer"
)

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
		if ring := cfg.Rings[0]; ring.Name != wantName || ring.Algorithm != alg || ring.RSABits != wantBits {
			t.Errorf("%s: got ring %+v, want %s with %d RSA bits", alg, ring, wantName, wantBits)
		}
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
		if r := cfg.Redis; !slices.Equal(r.Addresses, []string{want.address}) || r.Username != want.user || (r.TLS != nil) != want.tls {
			t.Errorf("%s: got %q, user %q, TLS %t; want %+v", url, r.Addresses, r.Username, r.TLS != nil, want)
		}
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
		if _, ok := errors.AsType[*setup.OptionError](err); !ok || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an OptionError that contains %q but not the password", url, err, want)
		}
	}
}
