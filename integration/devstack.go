package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/testutil/redistest"
)

// Devstack is a running devstack: a replica of Signet with a Vault and a Redis, for development, as
// `make run` starts them.
type Devstack struct {
	Dir     string // has the file env, with the addresses and the credentials as shell variables
	process *Child
}

// StartDevstack starts the devstack on free ports, with the given arguments. It returns when
// the devstack has printed how to use it.
//
// With arguments, such as --data DIR, it starts bin/devstack, into which Vault is compiled.
// Without arguments it starts bin/run, which needs a `vault` in the PATH or an image of Vault in
// Docker.
func StartDevstack(t testing.TB, args ...string) *Devstack {
	t.Helper()
	var program string
	path := os.Getenv("PATH") // the devstack gets the PATH of the test, perhaps with one more directory
	if len(args) > 0 {
		program = devstackBinary(t)
		args = append([]string{"run"}, args...)
	} else {
		if CurrentBackend(t) == Process {
			// With the backend Process, the tests use no containers, so Docker may be missing. Vault may not be
			// installed either. bin/devstack understands `server -dev` as Vault's own program does, so a link
			// to bin/devstack takes the place of `vault` in the PATH.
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
			t.Fatalf("the devstack ended at start:\n%s", tail(d.process.Log(), 1000))
		}
		return strings.Contains(d.Output(), "Ctrl-C stops everything.")
	})
	return d
}

// Output returns what the devstack has printed so far.
func (d *Devstack) Output() string { return d.process.Log() }

// Stop ends the devstack with SIGTERM, which it handles like Ctrl-C.
func (d *Devstack) Stop(t testing.TB) { t.Helper(); d.process.Stop(t) }
