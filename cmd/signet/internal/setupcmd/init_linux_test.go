package setupcmd

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/clitest"
)

const (
	issuerQuestion = "Issuer URL (http://127.0.0.1:8080 to try Signet locally): "
	vaultQuestion  = "Vault URL: "
	redisQuestion  = "Redis host:port: "
)

// dryRunOnTerminal runs `signet init --dry-run` without a Vault token, so that it contacts no
// server.
func dryRunOnTerminal(t *testing.T, input string, wantCode int, flags ...string) string {
	t.Helper()
	return signet.RunOnTerminal(t, 100, input, wantCode, append([]string{"init", "--dry-run", "--dir", t.TempDir()}, flags...)...)
}

// Every answer must end up in the new signet.yaml.
func TestInitPrompts(t *testing.T) {
	screen := dryRunOnTerminal(t, "https://t.example.com\nhttps://v.example.com:8200\nr.example.com:6379\n", clitest.ExitOK)
	clitest.WantContains(t, screen, issuerQuestion+vaultQuestion+redisQuestion,
		`issuer: "https://t.example.com"`, `address: "https://v.example.com:8200"`, `addresses: ["r.example.com:6379"]`)
}

// A setting is still missing if the input ends.
func TestInitPromptsOnlyForMissingSettings(t *testing.T) {
	screen := dryRunOnTerminal(t, "", clitest.ExitUsage, "--issuer", "https://t", "--redis", "r:1")
	if want := vaultQuestion + "\nsignet: usage error: missing --vault; see `signet init --help`\n"; screen != want {
		t.Errorf("got %q, want %q", screen, want)
	}
}

func TestInitAsksAgain(t *testing.T) {
	var input, want string
	for _, c := range []struct {
		question string
		invalid  []string
		valid    string
	}{
		{issuerQuestion, []string{"", "tokens.example.com", "ftp://t", "http://tokens.example.com"}, "https://t"},
		{vaultQuestion, []string{"vault:8200"}, "https://v"},
		{redisQuestion, []string{"r:99999", "redis://user:hunter2@r"}, "r"},
	} {
		for _, answer := range c.invalid {
			input += answer + "\n"
			want += regexp.QuoteMeta(c.question) + `(Invalid value: [^-]|This setting is required).+\n(.+\n)?`
		}
		input += c.valid + "\n"
		want += regexp.QuoteMeta(c.question)
	}
	screen := dryRunOnTerminal(t, input, clitest.ExitOK)
	if !regexp.MustCompile("^"+want).MatchString(screen) || strings.Contains(screen, "hunter2") {
		t.Errorf("got\n%s\nwant a match for %s, without the password", screen, want)
	}
	clitest.WantContains(t, screen, `issuer: "https://t"`, `address: "https://v"`, `addresses: ["r:6379"]`)
	clitest.WantContains(t, screen, "Invalid value: not an https URL", "Invalid value: not a valid Vault address")
}

func TestInitValidatesFlagsBeforePrompting(t *testing.T) {
	for _, flags := range [][]string{
		{"--algorithm", "ES999"},
		{"--rsa-bits", "2048"},
		{"--name", "Shop!"},
		{"--vault", "vault:8200"},
		{"--redis", "r:99999"},
		{"--redis-ca", filepath.Join(t.TempDir(), "missing.pem")},
		{"--client", "two words"},
	} {
		screen := dryRunOnTerminal(t, "", clitest.ExitUsage, flags...)
		if !strings.HasPrefix(screen, "signet: usage error: ") || !strings.Contains(screen, flags[0]) {
			t.Errorf("%s: got %q, want only an error that names the flag", flags, screen)
		}
	}
	screen := signet.RunOnTerminal(t, 100, "", clitest.ExitFailed, "init", "--dir", t.TempDir())
	if !strings.HasPrefix(screen, "signet: no Vault token") {
		t.Errorf("got %q, want only an error about the Vault token", screen)
	}
}

// The printed command must get as far as the failed one, without a terminal.
func TestInitPrintsRetryCommand(t *testing.T) {
	t.Setenv("VAULT_TOKEN", "operator-token")
	vault, redis, dir := "http://"+clitest.ClosedAddr(t), miniredis.RunT(t).Addr(), t.TempDir()
	screen := signet.RunOnTerminal(t, 100, "typo\nhttps://t\n"+vault+"\n"+redis+"\n", clitest.ExitFailed, "init", "--dir", dir, "--algorithm", "ES384")
	args := []string{"init", "--algorithm=ES384", "--dir=" + dir, "--issuer=https://t", "--redis=" + redis, "--vault=" + vault}
	clitest.WantContains(t, screen, "\n  signet "+strings.Join(args, " ")+"\n", "without asking for confirmation")

	_, stderr := signet.Run(t, clitest.ExitFailed, args...)
	if !strings.Contains(stderr, vault) || strings.Contains(stderr, "same answers") {
		t.Errorf("got %q, want only the error from Vault", stderr)
	}
}

// The fake Vault fails the test if it receives a write.
func TestInitChangesNothingUnlessConfirmed(t *testing.T) {
	t.Setenv("VAULT_TOKEN", "operator-token")
	t.Setenv("VAULT_NAMESPACE", "team")
	vault, _ := clitest.FakeVault(t, 0)
	screen := signet.RunOnTerminal(t, 100, "https://t\nno\n", clitest.ExitFailed,
		"init", "--dir", t.TempDir(), "--vault", vault, "--redis", miniredis.RunT(t).Addr())
	clitest.WantContains(t, screen, "Apply this plan to the Vault at "+vault+`, in the namespace "team"?`, "not confirmed")
}
