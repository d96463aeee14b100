package clientcmd

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestDropOldPrompt(t *testing.T) {
	t.Parallel()
	oldHash, newHash := clients.Hash("old"), clients.Hash("new")
	for name, c := range map[string]struct {
		flags, input         string
		redirected           string // the stream that is not a terminal
		newUsed, redisDown   bool
		issuerUnset          bool
		wantPrompt, wantKept bool
	}{
		"declined":          {input: "no", wantPrompt: true, wantKept: true},
		"confirmed":         {input: "yes", wantPrompt: true},
		"--yes":             {flags: "--yes"},
		"JSON":              {flags: "-o json"},
		"redirected stdin":  {redirected: "stdin"},
		"redirected stdout": {redirected: "stdout"},
		"redirected stderr": {redirected: "stderr"},
		"Redis unreachable": {redisDown: true},
		"both in use":       {newUsed: true, input: "no", wantPrompt: true, wantKept: true},
		"issuer unset":      {issuerUnset: true, input: "no", wantPrompt: true, wantKept: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// The entry for the "bank" client is invalid, which must not block the removal.
			f := newClientsFixture(t, map[string]string{"shop.yaml": "clients:\n  - id: orders\n    secrets: [\"" + oldHash + `", "` + newHash + "\"]\n  - id: bank\n    ttl: 300\n"})
			f.recordUse(t, "orders", clients.SecretName(oldHash), "10.0.3.7")
			if c.newUsed {
				f.recordUse(t, "orders", clients.SecretName(newHash), "10.0.3.8")
			}
			if c.issuerUnset {
				f.useUnsetIssuer(t)
			}
			if c.redisDown {
				f.redis.SetError("LOADING Redis is loading the dataset in memory")
			}
			user, program := clitest.OpenTerminal(t)
			if _, err := fmt.Fprintln(user, c.input); err != nil {
				t.Fatal(err)
			}
			root := signet()
			root.SetIn(program)
			var stdout, stderr io.Writer = program, program
			switch c.redirected {
			case "stdin":
				root.SetIn(strings.NewReader(""))
			case "stdout":
				stdout = io.Discard
			case "stderr":
				stderr = io.Discard
			}

			args := append([]string{"client", "secret", "--file", f.file("shop.yaml"), "--id", "orders", "--drop-old"}, strings.Fields(c.flags)...)
			code := cli.Run(t.Context(), root, args, stdout, stderr)
			_ = program.Close()
			screen, _ := io.ReadAll(user) // the read always ends with EIO

			prompted := strings.Contains(string(screen), "Type yes to continue")
			kept := strings.Contains(string(testutil.ReadFile(t, f.file("shop.yaml"))), oldHash)
			expect.Equal(t, "prompted", prompted, c.wantPrompt)
			expect.Equal(t, "old secret kept", kept, c.wantKept)
			if (code == clitest.ExitOK) == kept {
				t.Errorf("got exit code %d with kept = %t, want success exactly if the secret is removed:\n%s", code, kept, screen)
			}
		})
	}
}

func TestRecentUseWindow(t *testing.T) {
	t.Parallel()
	now := time.Now()
	const day, never = 24 * time.Hour, 1000 * time.Hour
	for _, c := range []struct {
		ages []time.Duration // since each secret's last use, oldest secret first
		want bool
	}{
		{[]time.Duration{7*day - time.Minute, never}, true},
		{[]time.Duration{7 * day, never}, false},
		{[]time.Duration{day - time.Minute, 0}, true},
		{[]time.Duration{day, 0}, false},
		{[]time.Duration{2 * day, 6 * day}, false},
		{[]time.Duration{2 * day, 7 * day}, true},
		{[]time.Duration{never, time.Hour, 0}, true},
	} {
		var uses []listedCredential
		for _, age := range c.ages {
			uses = append(uses, listedCredential{LastUsedAt: now.Add(-age)})
		}
		if got := oldInUse(uses, now); got != c.want {
			t.Errorf("last used %v ago: got %t, want %t", c.ages, got, c.want)
		}
	}
}

// If a secret is added while the prompt is open, the command must fail. Otherwise, it would
// remove the secret that the user meant to keep.
func TestDropOldRejectsUnreviewedSecrets(t *testing.T) {
	t.Parallel()
	hashes := []string{clients.Hash("a"), clients.Hash("b"), clients.Hash("c")}
	f := newClientsFixture(t, map[string]string{"shop.yaml": `clients: [{id: orders, secrets: ["` + strings.Join(hashes[1:], `", "`) + `"]}]`})
	removal := secretOptions{target: target{file: f.file("shop.yaml"), id: "orders"}}
	if _, _, err := removal.drop(false, []clients.Secret{{Hash: hashes[0]}, {Hash: hashes[1]}}); err == nil {
		t.Error("edit succeeded although the secrets had changed")
	}
	clitest.WantContains(t, string(testutil.ReadFile(t, removal.file)), hashes[1:]...)
}

func TestDropOldDryRunAddsNothingToJSON(t *testing.T) {
	t.Parallel()
	secrets := `["` + clients.Hash("old") + `", "` + clients.Hash("new") + `"]`
	f := newClientsFixture(t, map[string]string{"shop.yaml": "clients:\n  - id: orders\n    secrets: " + secrets + "\n"})

	screen := signet.RunOnTerminal(t, 80, "", clitest.ExitOK,
		"client", "secret", "orders", "--file", f.file("shop.yaml"), "--drop-old", "--dry-run", "-o", "json")

	if strings.Contains(screen, "Dry run: no changes") {
		t.Errorf("got a sentence after the JSON:\n%s", screen)
	}
}
