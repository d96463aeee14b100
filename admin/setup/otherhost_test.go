package setup_test

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/admin/setup"
	"signet/config"
)

// TestWithoutKeeper removes the section keeper from a signet.yaml. The section is written in
// several ways. All other lines must stay.
func TestWithoutKeeper(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ text, want string }{
		"a block with comments and an empty line": {
			text: "rings: []\nkeeper: # rotates\n  vault:\n# at the margin\n\n    auth: {}\n# of redis\nredis: {}\n",
			want: "rings: []\n# of redis\nredis: {}\n",
		},
		"on one line": {
			text: "rings: []\nkeeper: {vault: {}}\nredis: {}\n",
			want: "rings: []\nredis: {}\n",
		},
		"at the end, without a newline": {
			text: "rings: []\nkeeper:\n  vault: {}",
			want: "rings: []\n",
		},
		"no section, but the word": {
			text: "rings: []\n# keeper:\nredis: {keeper: 1}\n",
			want: "rings: []\n# keeper:\nredis: {keeper: 1}\n",
		},
	} {
		if got := string(setup.WithoutKeeper([]byte(c.text))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// TestForOtherHost collects the files for another host. On this host, some of these files are in the
// directory of signet.yaml, others are in the directory pki beside it, and two passwords are in
// environment variables. The result must contain all of these as files, under the names that the new
// signet.yaml uses.
func TestForOtherHost(t *testing.T) {
	t.Setenv("REDIS_PASSWORD", "of redis")
	t.Setenv("SENTINEL", "of sentinel")
	const clients = "clients: [{id: a, keys: {file: keys/a.pem}}]"
	root := t.TempDir()
	dir := filepath.Join(root, "signet")
	if err := (setup.Files{
		"signet/clients.yaml":          []byte(clients),
		"signet/keys/a.pem":            []byte("client's key"),
		"signet/credentials/role_id":   []byte("role id"),
		"signet/credentials/secret_id": []byte("secret id"), // which the other host does not get
		"pki/vault.pem":                []byte("vault's CA"),
		"pki/redis.pem":                []byte("redis' CA"),
		"pki/former.json":              []byte("former issuer's keys"),
		"pki/platform.pem":             []byte("platform's key"), // the other host's platform has it too
	}).Write(root); err != nil {
		t.Fatal(err)
	}
	// signet.yaml names files outside its directory, once by an absolute and once by a relative
	// path, and the two environment variables, in the two forms that YAML has for such a value.
	text := configurationText(t, dir,
		"vault:\n  address", "vault:\n  ca_cert: "+root+"/pki/vault.pem\n  address",
		"tls: {}", "tls: {ca_cert: ../pki/redis.pem}",
		"redis:\n", "keys: {former: {file: ../pki/former.json, until: 2026-01-31T15:04:05Z}}\nredis:\n  master_name: m\n  password: {env: REDIS_PASSWORD}\n  sentinel_password:\n    env: \"SENTINEL\" # of all three\n",
	)
	cfg, err := config.Parse(filepath.Join(dir, "signet.yaml"), text)
	if err != nil {
		t.Fatal(err)
	}
	// The result must leave out a key file outside the directory, and a key file that does not exist.
	keyFiles := []string{dir + "/keys/a.pem", root + "/pki/platform.pem", dir + "/keys/missing.pem"}
	files, err := setup.ForOtherHost(cfg, cfg.Vault.Auth, text, keyFiles)
	if err != nil {
		t.Fatal(err)
	}

	// The other host has its directory at /there.
	other, err := config.Parse("/there/signet.yaml", files["signet.yaml"])
	if err != nil {
		t.Fatalf("%v\n%s", err, files["signet.yaml"])
	}
	want := map[string]string{
		other.Vault.CACert:                "vault's CA",
		other.Vault.Auth.RoleID.File:      "role id",
		other.Redis.TLS.CACert:            "redis' CA",
		other.Keys.Former.File:            "former issuer's keys",
		other.Redis.Password.File:         "of redis\n",
		other.Redis.SentinelPassword.File: "of sentinel\n",
		other.Clients.File:                clients,
		"/there/keys/a.pem":               "client's key",
	}
	for path, text := range want {
		if got := string(files[strings.TrimPrefix(path, "/there/")]); got != text {
			t.Errorf("%s has %q, want %q", path, got, text)
		}
	}
	if len(files) != len(want)+1 { // and signet.yaml
		t.Errorf("%d files, want %d: %q", len(files), len(want)+1, files)
	}

	// A variable that is not set must be an error, because the other host would lack the password.
	t.Setenv("SENTINEL", "")
	_, err = setup.ForOtherHost(cfg, cfg.Vault.Auth, text, nil)
	if err == nil || !strings.Contains(err.Error(), "environment variable SENTINEL: set it here") {
		t.Errorf("without the variable: %v", err)
	}
}

// configurationText returns the signet.yaml of a replica, without a keeper, in which each old
// text is replaced by the new one after it.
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
