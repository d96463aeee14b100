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

// An installed vault must not take the port after its own, and must let the stack enable an
// audit device.
func TestInstalledVaultConfig(t *testing.T) {
	for version, want := range map[string]string{
		"Vault v1.21.4":  "disable_clustering = true;.",
		"OpenBao v2.6.2": "disable_clustering = true;unsafe_allow_api_audit_creation = true;.",
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		t.Setenv("BAO_DEV_LISTEN_ADDRESS", "inherited")
		script := `#!/bin/sh
[ "$1" != version ] || { echo ` + version + `; exit; }
for arg; do
	case $arg in -config=*) while read -r line; do printf '%s;' "$line"; done <"${arg#*=}" ;; esac
done
echo "$BAO_DEV_LISTEN_ADDRESS."
exit 3
`
		if err := os.WriteFile(filepath.Join(dir, "vault"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		ts := newTestStack(t)
		ts.StartVault = stack.FindVault(t.Context())
		if err := ts.start(t).awaitExit(t); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want it to contain %q", version, err, want)
		}
	}
}
