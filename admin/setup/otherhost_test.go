package setup_test

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/admin/setup"
	"signet/config"
)

func TestWithoutKeeper(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ text, want string }{
		"block with comments and a blank line": {
			text: "rings: []\nkeeper: # rotates keys\n  vault:\n# unindented comment\n\n    auth: {}\n# Redis settings\nredis: {}\n",
			want: "rings: []\n# Redis settings\nredis: {}\n",
		},
		"on one line": {
			text: "rings: []\nkeeper: {vault: {}}\nredis: {}\n",
			want: "rings: []\nredis: {}\n",
		},
		"at the end, without a newline": {
			text: "rings: []\nkeeper:\n  vault: {}",
			want: "rings: []\n",
		},
		"keeper in a comment and as a nested key": {
			text: "rings: []\n# keeper:\nredis: {keeper: 1}\n",
			want: "rings: []\n# keeper:\nredis: {keeper: 1}\n",
		},
	} {
		if got := string(setup.WithoutKeeper([]byte(c.text))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestWithReplicaName(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ text, host, want, wantErr string }{
		"block": {
			text: "vault: {namespace: app1}\naudit:\n  replica: app1 # this host\n  file: app1\n", host: "app2",
			want: "vault: {namespace: app1}\naudit:\n  replica: \"app2\" # this host\n  file: app1\n",
		},
		"flow, quoted":     {text: "audit: {'replica': 'app (1)', file: f}", host: "2", want: `audit: {'replica': "2", file: f}`},
		"not set":          {text: "audit: {file: f}", host: "app2", want: "audit: {file: f}"},
		"not set, no host": {text: "rings: []", want: "rings: []"},
		"variable":         {text: "audit: {replica: {env: POD}}", host: "app2", want: "audit: {replica: {env: POD}}"},
		"no host":          {text: "audit: {replica: app1}", wantErr: "add --host"},
		"folded":           {text: "audit:\n  replica: >-\n    app1\n", host: "app2", wantErr: "cannot change audit.replica"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := setup.WithReplicaName([]byte(c.text), c.host)
			if (err != nil) != (c.wantErr != "") || (err != nil && !strings.Contains(err.Error(), c.wantErr)) {
				t.Fatalf("got error %v, want %q", err, c.wantErr)
			}
			if string(got) != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// ForOtherHost must copy files from inside and outside the configuration directory, and
// must turn passwords from the environment into files. Every file must end up at the path
// that the rewritten signet.yaml uses.
func TestForOtherHost(t *testing.T) {
	t.Setenv("REDIS_PASSWORD", "redis password")
	t.Setenv("SENTINEL", "sentinel password")
	const clients = "clients: [{id: a, keys: {file: keys/a.pem}}]"
	root := t.TempDir()
	dir := filepath.Join(root, "signet")
	if err := (setup.Files{
		"signet/clients.yaml":          []byte(clients),
		"signet/keys/a.pem":            []byte("client's key"),
		"signet/credentials/role_id":   []byte("role id"),
		"signet/credentials/secret_id": []byte("secret id"), // must not be copied
		"pki/vault.pem":                []byte("vault's CA"),
		"pki/client.pem":               []byte("service's certificate"),
		"pki/client.key":               []byte("service's key"),
		"pki/redis.pem":                []byte("redis CA"),
		"pki/former.json":              []byte("former issuer's keys"),
		"pki/platform.pem":             []byte("platform's key"), // provisioned per host
	}).Write(root); err != nil {
		t.Fatal(err)
	}
	// Refer to files outside the directory by both absolute and relative paths, and to
	// environment variables in both flow-style and block-style YAML.
	text := configurationText(t, dir,
		"vault:\n  address", "vault:\n  ca_cert: "+root+"/pki/vault.pem\n  tls: {cert: ../pki/client.pem, key: ../pki/client.key}\n  address",
		"tls: {}", "tls: {ca_cert: ../pki/redis.pem}",
		"redis:\n", "keys: {former: {file: ../pki/former.json, until: 2026-01-31T15:04:05Z}}\nredis:\n  master_name: m\n  password: {env: REDIS_PASSWORD}\n  sentinel_password:\n    env: \"SENTINEL\" # shared by all sentinels\n",
	)
	cfg, err := config.Parse(filepath.Join(dir, "signet.yaml"), text)
	if err != nil {
		t.Fatal(err)
	}
	// Client key files are skipped if they are missing or outside the directory.
	keyFiles := []string{dir + "/keys/a.pem", root + "/pki/platform.pem", dir + "/keys/missing.pem"}
	files, err := setup.ForOtherHost(cfg, cfg.Vault.Auth, text, keyFiles)
	if err != nil {
		t.Fatal(err)
	}

	// Parse the result as if the other host's configuration directory were "/there".
	other, err := config.Parse("/there/signet.yaml", files["signet.yaml"])
	if err != nil {
		t.Fatalf("%v\n%s", err, files["signet.yaml"])
	}
	want := map[string]string{
		other.Vault.CACert:                "vault's CA",
		other.Vault.TLS.Cert:              "service's certificate",
		other.Vault.TLS.Key:               "service's key",
		other.Vault.Auth.RoleID.File:      "role id",
		other.Redis.TLS.CACert:            "redis CA",
		other.Keys.Former.File:            "former issuer's keys",
		other.Redis.Password.File:         "redis password\n",
		other.Redis.SentinelPassword.File: "sentinel password\n",
		other.Clients.File:                clients,
		"/there/keys/a.pem":               "client's key",
	}
	for path, text := range want {
		if got := string(files[strings.TrimPrefix(path, "/there/")]); got != text {
			t.Errorf("%s: got %q, want %q", path, got, text)
		}
	}
	if len(files) != len(want)+1 { // plus signet.yaml
		t.Errorf("got %d files, want %d: %q", len(files), len(want)+1, files)
	}

	// An unset variable is an error, because the other host would lack the password.
	t.Setenv("SENTINEL", "")
	_, err = setup.ForOtherHost(cfg, cfg.Vault.Auth, text, nil)
	if err == nil || !strings.Contains(err.Error(), "environment variable SENTINEL: set that variable") {
		t.Errorf("got %v, want an error about the unset variable", err)
	}
}

// configurationText returns a replica's signet.yaml with the given replacements applied.
func configurationText(t *testing.T, dir string, oldNew ...string) []byte {
	t.Helper()
	options := setup.Options{Issuer: "https://t", Vault: "https://v", Redis: "r:1", Dir: dir}
	files, err := options.Configuration(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	text := string(setup.WithoutKeeper(files["signet.yaml"]))
	return []byte(strings.NewReplacer(oldNew...).Replace(text))
}
