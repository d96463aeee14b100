package clients_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"signet/clients"
	"signet/testutil/filetest"
)

// checkReloads checks that the registry picks up the changes made by write. It runs three
// rounds, because a registry that watched the wrong file would still notice the first
// change.
func (f *fixture) checkReloads(write func(text string)) {
	f.t.Helper()
	for range 3 {
		write(goodB)
		f.until("client b has replaced client a", func() bool { return f.has("b")() && !f.has("a")() })
		write(goodA)
		f.until("client a has replaced client b", func() bool { return f.has("a")() && !f.has("b")() })
	}
}

func TestReloadWriteMethods(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(t testing.TB, path, text string){
		"rename":             replace,
		"overwrite in place": filetest.Write[string],
		"remove and recreate": func(t testing.TB, path, text string) {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
			filetest.Write(t, path, text)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := watch(t, startFile(t))
				f.checkReloads(func(text string) { write(t, f.path, text) })
			})
		})
	}
}

// A configMap updates a clients file as Kubernetes updates a ConfigMap volume:
//
//	clients.yaml -> ..data/clients.yaml   never changes
//	..data -> ..2026_01_31_2              replaced for each version
//	..2026_01_31_2/clients.yaml           one directory per version
type configMap struct {
	t       *testing.T
	dir     string
	version int
}

func (m *configMap) versionDir(version int) string { return fmt.Sprintf("..2026_01_31_%d", version) }

func (m *configMap) write(text string) {
	m.t.Helper()
	m.version++
	newDir := m.versionDir(m.version)
	if err := os.Mkdir(filepath.Join(m.dir, newDir), 0o700); err != nil {
		m.t.Fatal(err)
	}
	filetest.Write(m.t, filepath.Join(m.dir, newDir, "clients.yaml"), text)
	if err := os.Symlink(newDir, filepath.Join(m.dir, "..data_tmp")); err != nil {
		m.t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(m.dir, "..data_tmp"), filepath.Join(m.dir, "..data")); err != nil {
		m.t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(m.dir, m.versionDir(m.version-1))); err != nil {
		m.t.Fatal(err)
	}
}

func TestReloadConfigMap(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := configMap{t: t, dir: t.TempDir()}
		m.write(goodA)
		path := filepath.Join(m.dir, "clients.yaml")
		if err := os.Symlink(filepath.Join("..data", "clients.yaml"), path); err != nil {
			t.Fatal(err)
		}
		f := watch(t, path)
		f.checkReloads(m.write)
		m.write(bad)
		f.untilRejected(1, "is not a valid client ID")
		m.write(goodB)
		f.until("b is active", f.has("b"))
	})
}

func TestInvalidFileKeepsLastValidClients(t *testing.T) {
	t.Parallel()
	const withNewClient = goodA + "  - id: new\n"
	replaceWith := func(text string) func(*testing.T, string) {
		return func(t *testing.T, path string) { replace(t, path, text) }
	}
	for name, c := range map[string]struct {
		corrupt func(t *testing.T, path string)
		want    string // a substring of the error
	}{
		"violation":    {replaceWith(bad), "is not a valid client ID"},
		"invalid YAML": {replaceWith("clients: ["), "invalid YAML"},
		"empty":        {replaceWith(""), "the file is empty"},
		"truncated":    {replaceWith("clients:"), "expected a list, got no value"},
		"removed":      {remove, "no such file"},
	} {
		for next, good := range map[string]string{"the original file": goodA, "a new valid file": withNewClient} {
			t.Run(name+", then "+next, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					f := watch(t, startFile(t))
					if f.isStale() || !f.counts("error", 0)() || !f.counts("ok", 0)() {
						t.Error("initial metrics are not zero")
					}

					c.corrupt(t, f.path)
					f.untilRejected(1, c.want)

					replace(t, f.path, good)
					f.until("the successful reload is counted", f.counts("ok", 1))
					f.until("the registry is no longer stale", func() bool { return !f.isStale() })
					wantNew := good == withNewClient
					if !f.has("a")() || f.has("new")() != wantNew {
						t.Errorf("got clients %q, want client a to be active and new client active = %t", f.IDs(), wantNew)
					}
				})
			})
		}
	}
}

func TestReloadWithKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := watch(t, startFile(t))
		keys := filepath.Join(filepath.Dir(f.path), "keys.json")

		replace(t, f.path, "clients: [{id: a}, {id: k, keys: {file: keys.json}}]")
		f.untilRejected(1, "no such file")
		replace(t, keys, `{"kty": "OKP", `)
		f.untilRejected(2, "neither a JWKS")
		replace(t, keys, `{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`)
		f.until("k is active", f.has("k"))

		remove(t, keys)
		f.untilRejected(3, "no such file")
		if !f.has("k")() {
			t.Error("client k was dropped when its key file was removed")
		}

		// The last valid entries do not survive a restart.
		restarted := prepare(t, f.path)
		if restarted.has("k")() || !restarted.has("a")() || !restarted.isStale() {
			t.Errorf("after a restart: got clients %q and stale = %t, want only client a and stale = true", restarted.IDs(), restarted.isStale())
		}
	})
}

func TestIsUnchanged(t *testing.T) {
	t.Parallel()
	_, hash := clients.NewSecret()
	const key = `{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`
	keyFile := filetest.New(t, "key.json", key)
	same := `issuers: [{name: ci, issuer: "https://ci.example.com"}]` + "\n" + fileOf(t, clients.Entry{ID: "same", Secrets: []string{hash}}) +
		"  - {id: job, assertions: [{issuer: ci, subject: job}]}\n" +
		"  - {id: key, keys: " + key + "}\n" +
		"  - {id: file, keys: {file: " + keyFile + "}}\n"
	c := config(t, same+"  - {id: edited, sessions: own}\n  - {id: removed}\n")
	r, err := openWith(c)
	if err != nil {
		t.Fatal(err)
	}
	before := map[string]*clients.Client{}
	for _, id := range r.IDs() {
		before[id], _ = r.Lookup(id)
		if !r.IsUnchanged(before[id]) {
			t.Errorf("IsUnchanged(%s) = false before the edit", id)
		}
	}
	wantAfterReload := func(wantUnchanged map[string]bool) {
		t.Helper()
		if err := r.Reload(); err != nil {
			t.Fatal(err)
		}
		for id, want := range wantUnchanged {
			if got := r.IsUnchanged(before[id]); got != want {
				t.Errorf("IsUnchanged(%s) = %t, want %t", id, got, want)
			}
		}
	}
	filetest.Write(t, c.Path, same+"  - {id: edited, sessions: all}\n")
	wantAfterReload(map[string]bool{"same": true, "job": true, "key": true, "file": true, "edited": false, "removed": false})
	filetest.Write(t, keyFile, key+"\n")
	wantAfterReload(map[string]bool{"same": true, "job": true, "key": true, "file": false})
}
