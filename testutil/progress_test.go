package testutil_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"signet/testutil/realtest"
)

// The command waits for the first message, and sleep is replaced so that no time has to pass.
// Output returns only after the script's background loop has ended too.
func TestProgressScript(t *testing.T) {
	t.Parallel()
	realtest.Use(t, "sh")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "sleep"), []byte("#!/bin/sh\necho >>\"$TICKS\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "./progress.sh", "sh", "-c", `: >>"$TICKS"; until [ $(wc -l <"$TICKS") -gt 30 ]; do :; done; exit 7`)
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "TICKS="+filepath.Join(dir, "ticks"))
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != 7 || !strings.HasPrefix(string(out), "still testing after 0 min 30 s") {
		t.Errorf("got %v and %q, want the command's exit code 7 and a message after 30 seconds", err, out)
	}
}
