package stack_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/devstack/stack"
)

// TestFindVault checks that the stack runs the vault binary on the PATH and, if the binary
// fails, reports its exit status and output. The tests under integration/ use a real
// Vault.
func TestFindVault(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if stack.FindVault(t.Context()) != nil {
		t.Error("FindVault returned non-nil although neither vault nor docker is on the PATH")
	}

	script := "#!/bin/sh\necho \"failed with args: $*\"\nexit 3\n"
	if err := os.WriteFile(filepath.Join(dir, "vault"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	ts := newTestStack(t)
	ts.StartVault = stack.FindVault(t.Context())
	if ts.StartVault == nil {
		t.Fatal("FindVault returned nil although vault is on the PATH")
	}
	err := ts.start(t).awaitExit(t)
	if err == nil {
		t.Fatal("Run returned nil although Vault failed")
	}
	for _, want := range []string{"exit status 3", "failed with args: server -dev -dev-no-store-token -dev-listen-address=127.0.0.1:"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got error %q, want it to contain %q", err, want)
		}
	}
}
