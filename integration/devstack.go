package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/testutil/redistest"
)

// A Devstack is a running development stack (Signet, Vault and Redis), as started by
// make run.
type Devstack struct {
	Dir     string // contains the env file, which sets addresses and credentials as shell variables
	process *Child
}

// StartDevstack starts the devstack on free ports and waits for its usage banner.
//
// With arguments, such as --data DIR, it runs bin/devstack, which embeds Vault. Otherwise
// it runs bin/run, which needs vault in PATH or a Vault image in Docker.
func StartDevstack(t testing.TB, args ...string) *Devstack {
	t.Helper()
	var program string
	path := os.Getenv("PATH")
	if len(args) > 0 {
		program = devstackBinary(t)
		args = append([]string{"run"}, args...)
	} else {
		if CurrentBackend(t) == Process {
			// The machine may have neither Docker nor Vault. bin/devstack accepts "server -dev"
			// as Vault does, so put it in PATH under the name vault.
			dir := t.TempDir()
			if err := os.Symlink(devstackBinary(t), filepath.Join(dir, "vault")); err != nil {
				t.Fatal(err)
			}
			path = dir + string(os.PathListSeparator) + path
		}
		program = runBinary(t)
	}
	d := &Devstack{Dir: t.TempDir()}
	env := append(os.Environ(), "PATH="+path, "SIGNET_DEVSTACK_DIR="+d.Dir)
	for _, name := range []string{"SIGNET_PORT", "SIGNET_OPS_PORT", "SIGNET_VAULT_PORT", "SIGNET_REDIS_PORT"} {
		env = append(env, name+"="+redistest.FreePort(t))
	}
	d.process = start(t, "devstack", env, program, append(args, "--signet", SignetBinary(t))...)
	Eventually(t, 2*time.Minute, "the devstack is ready", func() bool {
		if d.process.Exited() {
			t.Fatalf("devstack exited during startup:\n%s", tail(d.process.Log(), 1000))
		}
		return strings.Contains(d.Output(), "Ctrl-C stops everything.")
	})
	return d
}

// Output returns what the devstack has printed so far.
func (d *Devstack) Output() string { return d.process.Log() }

// Stop sends the devstack SIGTERM, which it handles like Ctrl-C.
func (d *Devstack) Stop(t testing.TB) { t.Helper(); d.process.Stop(t) }
