package vault_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/internal/shellword"
	"signet/testutil/expect"
)

// onTerminal returns what a terminal of 80 columns shows for a signet command.
func onTerminal(t *testing.T, c harness.Command, args ...string) string {
	t.Helper()
	c.Program = harness.NeedProgram(t, "bsdutils", "script", "--version")
	c.Env = append(c.Env, "NO_COLOR=1", "SHELL=/bin/sh")
	line := "stty cols 80 rows 24 && " + shellword.Quote(harness.SignetBinary(t)) + " " + strings.Join(args, " ")
	return strings.ReplaceAll(c.Run(t, "-qec", line, "/dev/null").Want(t, 0).Stdout, "\r", "")
}

// The two runs have a Vault each, whose findings and advice are the same.
func TestInitScreenHasWhatThePipeHas(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker)
	redis := harness.NewProxy(t, harness.NewRedis(t).Addr)
	redis.Cut()
	issuer := "http://" + harness.FreeAddr(t)
	prepare := func() (operator harness.Command, args []string) {
		vault := harness.NewVault(t) // without an audit device, and with AppRole's lockout
		vault.Must(t, http.MethodPost, "sys/auth/approle", map[string]any{"type": "approle"})
		return harness.Command{VaultToken: vault.RootToken, Dir: t.TempDir()}, []string{"init", "--issuer", issuer, "--vault", vault.Addr, "--redis", redis.Addr}
	}
	// Secrets differ, and so do the errors and ports of connections to Redis.
	variable := regexp.MustCompile(`sgc_[\w-]{43}|(?s:unreachable:.*?;\s+check)`)
	squeeze := func(text, dir string) string {
		return strings.Join(strings.Fields(variable.ReplaceAllString(strings.ReplaceAll(text, dir, "DIR"), "VARIABLE")), "")
	}
	folded := regexp.MustCompile(`^((created|present|written) +(key|policy|AppRole|credential) |chosen | +\(SecretID accessor )`)

	first, args := prepare()
	piped := first.Run(t, args...).Want(t, 0, "warning: failed logins", "no audit device", "First fix", "sgc_", "signet client add").Output()
	second, args := prepare()
	screen := onTerminal(t, second, args...)

	for line := range strings.Lines(piped) {
		if !folded.MatchString(line) && !strings.Contains(squeeze(screen, second.Dir), squeeze(line, first.Dir)) {
			t.Errorf("the terminal lacks %q:\n%s", line, screen)
		}
	}
	expect.Equal(t, "the pipe counts policies", strings.Contains(piped, "4 policies"), false)
	expect.Equal(t, "the terminal counts policies", strings.Contains(screen, "4 policies"), true)

	piped = second.Run(t, "vault", "init").Want(t, 0, "warning: failed logins").Stdout
	screen = onTerminal(t, second, "vault", "init")

	_, advice, _ := strings.Cut(piped, "\n\n")
	expect.Equal(t, "rows in the pipe", strings.Count(piped, "present "), 12)
	expect.Equal(t, "screen of vault init", strings.Fields(screen), strings.Fields(advice+"12 already present; --dry-run lists each one"))
}
