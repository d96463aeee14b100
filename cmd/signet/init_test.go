package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/admin/setup"
	"signet/cmd/signet/internal/clitest"
	"signet/cmd/signet/internal/setupcmd"
	"signet/testutil/filetest"
)

// clearInitEnvironment unsets the environment variables that `signet init` reads.
func clearInitEnvironment(t *testing.T) {
	t.Helper()
	for _, name := range []string{"VAULT_TOKEN", "VAULT_ADDR", "VAULT_NAMESPACE", "VAULT_CACERT", "REDIS_PASSWORD"} {
		t.Setenv(name, "")
	}
}

// TestInitWithoutTerminal runs `signet init` without flags and without a terminal for questions.
// The error must name the missing flags.
func TestInitWithoutTerminal(t *testing.T) {
	clearInitEnvironment(t)
	code, stdout, stderr := signet(t, "init", "--dir", t.TempDir())
	if code != exitUsage || stdout != "" || !strings.Contains(stderr, "--issuer, --vault, --redis: give a value") {
		t.Errorf("exit code %d\n%s%s", code, stdout, stderr)
	}
}

// TestInitIgnoresRedisPassword sets REDIS_PASSWORD where there is a signet.yaml already. If signet.yaml leads
// to no password or to another one, `signet init` must say that it ignores the variable.
func TestInitIgnoresRedisPassword(t *testing.T) {
	for name, c := range map[string]struct {
		redis       string // the section redis of signet.yaml
		stored      string // what the file redis_password has
		wantIgnored bool
	}{
		"the file has the password":     {redis: "{tls: {}, password: {file: redis_password}}", stored: "new\n"},
		"the file has another password": {redis: "{tls: {}, password: {file: redis_password}}", stored: "old\n", wantIgnored: true},
		"signet.yaml reads it itself":   {redis: "{tls: {}, password: {env: REDIS_PASSWORD}}"},
		"no password in signet.yaml":    {redis: "{tls: {}}", wantIgnored: true},
	} {
		t.Run(name, func(t *testing.T) {
			clearInitEnvironment(t)
			clearVaultToken(t) // so the dry run asks no Vault
			t.Setenv("REDIS_PASSWORD", "new")
			text := strings.Replace(goodConfig, "redis: {tls: {}}\n", "redis: "+c.redis+"\n", 1)
			dir := clitest.NewDir(t, map[string]string{"signet.yaml": text, "redis_password": c.stored})

			_, stderr := signetExits(t, exitDone, "init", "--dir", dir, "--dry-run")
			if ignored := strings.Contains(stderr, "Ignored: REDIS_PASSWORD"); ignored != c.wantIgnored {
				t.Errorf("ignored: %t, want %t\n%s", ignored, c.wantIgnored, stderr)
			}
		})
	}
}

// TestInitNamesRedisPassword runs `signet init` with a Redis that wants a password, without REDIS_PASSWORD and
// with a wrong one. It must name the variable, and write nothing, so that the next run takes the password.
func TestInitNamesRedisPassword(t *testing.T) {
	clearInitEnvironment(t)
	t.Setenv("VAULT_TOKEN", "operators")
	redis := miniredis.RunT(t)
	redis.RequireAuth("right")
	dir := t.TempDir()
	for password, want := range map[string]string{
		"":      "redis at " + redis.Addr() + " wants a password, and nothing was written: set REDIS_PASSWORD",
		"wrong": "redis at " + redis.Addr() + " refuses the password in REDIS_PASSWORD, and nothing was written",
		"right": clitest.Nowhere, // no Vault answers there
	} {
		t.Setenv("REDIS_PASSWORD", password)
		_, stderr := signetExits(t, exitFailed, "init", "--dir", dir, "--issuer", "https://t", "--vault", clitest.Nowhere, "--redis", redis.Addr())
		clitest.WantTexts(t, stderr, want)
		if setupcmd.Exists(filepath.Join(dir, "signet.yaml")) {
			t.Errorf("with the password %q, signet.yaml was written", password)
		}
	}
}

// TestInitPreviewAsksTheVaultOfTheConfiguration previews a run where signet.yaml names a Vault and a
// namespace, and the environment names others. A run without --dry-run works in those of signet.yaml, so
// the preview must ask there too.
func TestInitPreviewAsksTheVaultOfTheConfiguration(t *testing.T) {
	clearInitEnvironment(t)
	address, _ := clitest.FakeVault(t, 0) // its namespace is "team"
	t.Setenv("VAULT_TOKEN", "operators")
	t.Setenv("VAULT_ADDR", clitest.Nowhere)
	t.Setenv("VAULT_NAMESPACE", "another")
	dir := clitest.NewDir(t, map[string]string{"signet.yaml": strings.Replace(goodConfig,
		`address: "https://vault.example.com:8200"`, `address: "`+address+`", insecure: true, namespace: team`, 1)})
	stdout, _ := signetExits(t, exitDone, "init", "--dir", dir, "--dry-run")
	clitest.WantTexts(t, stdout, "transit/keys/signet-es256")
}

// TestInitForReplicaKeepsThisHostsLogin runs `signet init --for` with a signet.yaml whose secret id
// is in a file outside the directory. The command would write the other host's secret id into that
// file, and so replace the secret id of this host. It must refuse that.
func TestInitForReplicaKeepsThisHostsLogin(t *testing.T) {
	clearInitEnvironment(t)
	t.Setenv("VAULT_TOKEN", "x")
	o := setup.Options{Issuer: "https://t", Vault: "https://v", Redis: "redis://r:1", Dir: t.TempDir()}
	files, err := o.Configuration(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(files["signet.yaml"]), "credentials/", "/run/secrets/") // outside the directory
	filetest.Write(t, filepath.Join(o.Dir, "signet.yaml"), text)

	code, stdout, stderr := signet(t, "init", "--dir", o.Dir, "--for", "replica")
	if code != exitUsage || !strings.Contains(stderr, "names no file in its directory") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	if stdout != "" {
		t.Errorf("it wrote an archive of %d bytes", len(stdout))
	}
}
