package vaultinit_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/testutil"
	"signet/vaultkeys/vaultspec"
)

// runScript runs script with a fake vault command. The fake prints each argument in angle
// brackets, and also echoes stdin if the path is followed by "-".
func runScript(t *testing.T, script string) (dir, out string, code int) {
	t.Helper()
	dir = t.TempDir()
	testutil.WriteFile(t, filepath.Join(dir, "script.sh"), script)
	program := filepath.Join(dir, "vault")
	testutil.WriteFile(t, program, "#!/bin/sh\n"+printKeyType+"printf '<%s>' \"$@\"; echo\nif [ \"$3\" = - ]; then cat; fi\n")
	if err := os.Chmod(program, 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "script.sh")
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
	text, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return dir, string(text), exit.ExitCode()
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir, string(text), 0
}

// The script must survive an email client's line wrapping and must pass shell
// metacharacters to Vault unchanged.
func TestScriptSurvivesEmail(t *testing.T) {
	t.Parallel()
	const subject = "spiffe://example.com/signet \\ $(touch touched) `touch touched` \"$HOME\" followed by enough padding text to force a line break here"
	script := mustRun(t, newFakeVault(), func(c *vaultinit.Config) {
		c.Conn = nil // print a script
		c.DryRun = true
		c.Host = "app1"
		c.Issuer = vaultspec.Login{Method: vaultspec.JWT, Bound: subject, Audience: "vault"}
		c.Keeper = vaultspec.Login{Method: vaultspec.AppRole, RoleIDFile: "/etc/signet/keeper/role_id", SecretIDFile: "/etc/signet/keeper/secret_id"}
	})
	for line := range strings.Lines(script) {
		if len(line) > 72+len("\n") { // 72 is scriptWidth
			t.Errorf("line too long (%d characters): %s", len(line), line)
		}
	}
	dir, out, code := runScript(t, script)
	if code != 0 || !strings.Contains(out, "<write><-f><-wrap-ttl=72h><auth/approle/role/signet-keeper/secret-id><metadata=host=app1>") {
		t.Errorf("got exit code %d and output\n%s\nfrom script\n%s", code, out, script)
	}
	unescaped := strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(out) // the subject is JSON-encoded
	if !strings.Contains(unescaped, subject) {
		t.Errorf("vault did not receive the subject %q:\n%s", subject, out)
	}
	if _, err := os.Stat(filepath.Join(dir, "touched")); err == nil {
		t.Error("the shell executed a command embedded in the subject")
	}
	policies, err := vaultspec.Policies(vaultspec.Spec{Rings: twoRings})
	if err != nil {
		t.Fatal(err)
	}
	keyOperator, err := vaultspec.KeyOperatorPolicy(vaultspec.Spec{Rings: twoRings})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range append(policies, keyOperator) {
		if got := string(testutil.ReadFile(t, filepath.Join(dir, p.Name+".hcl"))); strings.TrimSpace(got) != strings.TrimSpace(p.Text) {
			t.Errorf("policy %s: got\n%s\nwant\n%s", p.Name, got, p.Text)
		}
	}
	const keyOperatorWrite = "<policy><write><signet-key-operator>"
	if !strings.Contains(out, keyOperatorWrite) {
		t.Errorf("the key operator policy was not written:\n%s", out)
	}

	wrapped, err := exec.CommandContext(t.Context(), "fold", "-s", "-w", "76", filepath.Join(dir, "script.sh")).Output()
	if err != nil {
		t.Fatal(err)
	}
	if _, wrappedOut, code := runScript(t, string(wrapped)); wrappedOut != out || code != 0 {
		t.Errorf("after line wrapping: got exit code %d and\n%s\nwant\n%s", code, wrappedOut, out)
	}
	if _, out, code := runScript(t, strings.ReplaceAll(script, "\n", "\r\n")); code != 1 || out != "Save with Unix line endings.\n" {
		t.Errorf("with CRLF: got exit code %d and %q, want 1 and the line ending error", code, out)
	}
}
