package stack_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/devstack/stack"
)

// The stack runs the vault found on the PATH and reports its exit status and output. Package
// integration covers a real Vault.
func TestFindVault(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if stack.FindVault(t.Context()) != nil {
		t.Error("found Vault with neither vault nor docker on the PATH")
	}

	script := "#!/bin/sh\necho \"no memory for $*\"\nexit 3\n"
	if err := os.WriteFile(filepath.Join(dir, "vault"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	r := newTestStack(t)
	r.StartVault = stack.FindVault(t.Context())
	if r.StartVault == nil {
		t.Fatal("did not find vault on the PATH")
	}
	err := r.start(t).awaitExit(t)
	if err == nil {
		t.Fatal("got no error from a failing Vault")
	}
	for _, want := range []string{"exit status 3", "no memory for server -dev -dev-no-store-token -dev-listen-address=127.0.0.1:"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got error %q, want it to contain %q", err, want)
		}
	}
}
