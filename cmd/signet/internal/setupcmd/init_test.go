package setupcmd

import (
	"bufio"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/admin/setup"
	"signet/cmd/signet/internal/clitest"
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
	stdout, stderr := signet.Run(t, clitest.ExitUsage, "init", "--dir", t.TempDir())
	if stdout != "" || !strings.Contains(stderr, "--issuer, --vault, --redis: give a value") {
		t.Errorf("stdout: %s\nstderr: %s", stdout, stderr)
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
			clitest.ClearVaultToken(t) // so the dry run asks no Vault
			t.Setenv("REDIS_PASSWORD", "new")
			text := strings.Replace(clitest.ValidConfig, "redis: {tls: {}}\n", "redis: "+c.redis+"\n", 1)
			dir := clitest.NewDir(t, map[string]string{"signet.yaml": text, "redis_password": c.stored})

			_, stderr := signet.Run(t, clitest.ExitOK, "init", "--dir", dir, "--dry-run")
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
		_, stderr := signet.Run(t, clitest.ExitFailed, "init", "--dir", dir, "--issuer", "https://t", "--vault", clitest.Nowhere, "--redis", redis.Addr())
		clitest.WantTexts(t, stderr, want)
		if exists(filepath.Join(dir, "signet.yaml")) {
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
	dir := clitest.NewDir(t, map[string]string{"signet.yaml": strings.Replace(clitest.ValidConfig,
		`address: "https://vault.example.com:8200"`, `address: "`+address+`", insecure: true, namespace: team`, 1)})
	stdout, _ := signet.Run(t, clitest.ExitOK, "init", "--dir", dir, "--dry-run")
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

	stdout, stderr := signet.Run(t, clitest.ExitUsage, "init", "--dir", o.Dir, "--for", "replica")
	clitest.WantTexts(t, stderr, "names no file in its directory")
	if stdout != "" {
		t.Errorf("it wrote an archive of %d bytes", len(stdout))
	}
}

// TestInitAsks answers all questions of `signet init`. Each answer must be in the new signet.yaml.
func TestInitAsks(t *testing.T) {
	t.Parallel()
	conversation := []struct{ question, answer, written string }{
		{
			question: "The URL that tokens name as their issuer (http://127.0.0.1:8080 to try it here)",
			answer:   "https://tokens.example.com",
			written:  `issuer: "https://tokens.example.com"`,
		},
		{
			question: "Vault's URL",
			answer:   "https://vault.example.com:8200",
			written:  `address: "https://vault.example.com:8200"`,
		},
		{
			question: "Redis's host:port",
			answer:   "redis.example.com:6379",
			written:  `addresses: ["redis.example.com:6379"]`,
		},
	}
	questions, answers := "", ""
	for _, c := range conversation {
		questions += c.question + ": "
		answers += c.answer + "\n"
	}

	var o initOptions
	var asked strings.Builder
	if err := o.ask(t.Context(), bufio.NewReader(strings.NewReader(answers)), &asked); err != nil {
		t.Fatal(err)
	}
	if asked.String() != questions {
		t.Errorf("asked %q, want %q", &asked, questions)
	}
	files, err := o.Configuration(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range conversation {
		if text := string(files["signet.yaml"]); !strings.Contains(text, c.written) {
			t.Errorf("%s: %s: no %s in\n%s", c.question, c.answer, c.written, text)
		}
	}
}

// TestInitAsksOnlyWhatIsMissing gives two of three values by flags, so that only one question must
// be asked. The user answers it with an empty line, which must count as no answer.
func TestInitAsksOnlyWhatIsMissing(t *testing.T) {
	t.Parallel()
	o := initOptions{Options: setup.Options{Issuer: "https://t", Redis: "r:1"}}
	var asked strings.Builder
	if err := o.ask(t.Context(), bufio.NewReader(strings.NewReader("\n")), &asked); err != nil {
		t.Fatal(err)
	}
	if asked.String() != "Vault's URL: " {
		t.Errorf("asked %q", &asked)
	}
	if got := strings.Join(o.unanswered(), " "); got != "--vault" {
		t.Errorf("unanswered: %s", got)
	}
}
