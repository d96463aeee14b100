package clients_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/testutil"
	"signet/testutil/expect"
)

// checkReloads checks that the registry picks up the changes made by write. It runs three
// rounds, because a registry that watched the wrong file would still notice the first
// change.
func (f *fixture) checkReloads(write func(text string)) {
	f.t.Helper()
	for range 3 {
		write(validFileB)
		f.waitFor("client b has replaced client a", func() bool { return f.hasClient("b")() && !f.hasClient("a")() })
		write(validFileA)
		f.waitFor("client a has replaced client b", func() bool { return f.hasClient("a")() && !f.hasClient("b")() })
	}
}

func TestReloadWriteMethods(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(t testing.TB, path, text string){
		"rename":             replaceFile,
		"overwrite in place": testutil.WriteFile[string],
		"remove and recreate": func(t testing.TB, path, text string) {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
			testutil.WriteFile(t, path, text)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newRunningFixture(t, newClientsFile(t))
				f.checkReloads(func(text string) { write(t, f.path, text) })
			})
		})
	}
}

func TestReloadLogsChangedIDs(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newClientsFile(t))
	const kept = "clients:\n  - {id: b, introspect: true, audiences: [api]}\n  - id: c\n"
	var many []string
	for i := range 21 {
		many = append(many, fmt.Sprint("x", 10+i))
	}
	for _, step := range []struct{ text, want string }{
		{validFileA + "  - id: b\n  - id: c\n", `changed="[b c]" changed_count=2`},
		{kept, `changed="[a b]" changed_count=2`},
		{kept + "# a comment\n", ""},
		{kept + "  - id: " + strings.Join(many, "\n  - id: "), `x28 x29]" changed_count=21`},
	} {
		before := len(f.log.String())
		testutil.WriteFile(t, f.path, step.text)
		if err := f.Reload(); err != nil {
			t.Fatal(err)
		}
		if got := f.log.String()[before:]; !strings.Contains(got, step.want) || strings.Contains(got, "clients changed") != (step.want != "") {
			t.Errorf("got log %q, want %q", got, step.want)
		}
	}
}

// A configMap updates a clients file the way Kubernetes updates a ConfigMap volume:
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
	testutil.WriteFile(m.t, filepath.Join(m.dir, newDir, "clients.yaml"), text)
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
		m.write(validFileA)
		path := filepath.Join(m.dir, "clients.yaml")
		if err := os.Symlink(filepath.Join("..data", "clients.yaml"), path); err != nil {
			t.Fatal(err)
		}
		f := newRunningFixture(t, path)
		f.checkReloads(m.write)
		m.write(invalidFile)
		f.waitForRejection(1, "is not a valid client ID")
		m.write(validFileB)
		f.waitFor("b is active", f.hasClient("b"))
	})
}

func TestInvalidFileKeepsUnchangedClients(t *testing.T) {
	t.Parallel()
	const withNewClient = validFileA + "  - id: new\n"
	replaceWith := func(text string) func(*testing.T, string) {
		return func(t *testing.T, path string) { replaceFile(t, path, text) }
	}
	for name, c := range map[string]struct {
		corrupt func(t *testing.T, path string)
		wantErr string // a substring of the error
	}{
		"invalid ID":   {replaceWith(invalidFile), "is not a valid client ID"},
		"invalid YAML": {replaceWith(validFileA + "  - id: b\n    scopes: ["), "invalid YAML"},
		"empty":        {replaceWith(""), "the file is empty"},
		"removed":      {removeFile, "no such file"},
	} {
		for recovery, validText := range map[string]string{"the original file": validFileA, "a new valid file": withNewClient} {
			t.Run(name+", then "+recovery, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					f := newRunningFixture(t, newClientsFile(t))
					expect.Equal(t, "initially stale", f.isStale(), false)
					if !f.hasReloadCount("error", 0)() {
						t.Error("the initial count of failed reloads is not zero")
					}
					if !f.hasReloadCount("ok", 0)() {
						t.Error("the initial count of successful reloads is not zero")
					}

					c.corrupt(t, f.path)
					f.waitForRejection(1, c.wantErr)

					replaceFile(t, f.path, validText)
					f.waitFor("the successful reload is counted", f.hasReloadCount("ok", 1))
					f.waitFor("the registry is no longer stale", func() bool { return !f.isStale() })
					wantNew := validText == withNewClient
					if !f.hasClient("a")() || f.hasClient("new")() != wantNew {
						t.Errorf("got clients %q, want hasClient(a) = true and hasClient(new) = %t", f.IDs(), wantNew)
					}
				})
			})
		}
	}
}

func TestLogTellsEmptyFileFromOnlyComments(t *testing.T) {
	t.Parallel()
	const removes = "no content other than comments, which removes all of its clients"
	for name, c := range map[string]struct{ text, wantLog string }{
		"blank":           {" \n", "the file is empty"},
		"only comments":   {"# generated; do not edit\n", removes},
		"document marker": {"---\n", removes},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, testutil.TempFile(t, "clients.yaml", withSecrets("[ONE]")))
			testutil.WriteFile(t, f.path, c.text)
			if f.Reload() == nil || !strings.Contains(f.log.String(), c.wantLog) {
				t.Errorf("got log\n%s\nwant %q", f.log, c.wantLog)
			}
			if _, err := f.Authenticate("a", "one"); (err != nil) != (c.wantLog == removes) {
				t.Errorf("got %v, which contradicts the log", err)
			}
		})
	}
}

func TestReloadWithKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newRunningFixture(t, newClientsFile(t))
		keys := filepath.Join(filepath.Dir(f.path), "keys.json")

		replaceFile(t, f.path, "clients: [{id: a}, {id: k, keys: {file: keys.json}}]")
		f.waitForRejection(1, "no such file")
		replaceFile(t, keys, `{"kty": "OKP", `)
		f.waitForRejection(2, "neither a JWKS")
		replaceFile(t, keys, `{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`)
		f.waitFor("k is active", f.hasClient("k"))

		removeFile(t, keys)
		f.waitForRejection(3, "no such file")
		if !f.hasClient("k")() {
			t.Error("client k was dropped when its key file was removed")
		}

		// The entry that is kept for client k does not survive a restart.
		restarted := newFixture(t, f.path)
		expect.Equal(t, "has client k after a restart", restarted.hasClient("k")(), false)
		expect.Equal(t, "has client a after a restart", restarted.hasClient("a")(), true)
		expect.Equal(t, "stale after a restart", restarted.isStale(), true)
	})
}

func TestIsUnchanged(t *testing.T) {
	t.Parallel()
	_, hash := clients.NewSecret()
	const key = `{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`
	keyFile := testutil.TempFile(t, "key.json", key)
	commonEntries := `issuers: [{name: ci, issuer: "https://ci.example.com"}]` + "\n" + renderFile(t, clientsfile.Entry{ID: "same", Secrets: []string{hash}}) +
		"  - {id: job, assertions: [{issuer: ci, subject: job}]}\n" +
		"  - {id: key, keys: " + key + "}\n" +
		"  - {id: file, keys: {file: " + keyFile + "}}\n"
	c := newConfig(t, commonEntries+"  - {id: edited, sessions: own}\n  - {id: removed}\n")
	r, err := openStrict(c)
	if err != nil {
		t.Fatal(err)
	}

	before := map[string]*clients.Client{}
	for _, id := range r.IDs() {
		before[id], _ = r.Lookup(id)
		if !r.IsUnchanged(before[id], nil) {
			t.Errorf("IsUnchanged(%s) = false before the edit", id)
		}
	}

	reloadAndCheck := func(wantUnchanged map[string]bool) {
		t.Helper()
		if err := r.Reload(); err != nil {
			t.Fatal(err)
		}
		for id, want := range wantUnchanged {
			if got := r.IsUnchanged(before[id], nil); got != want {
				t.Errorf("IsUnchanged(%s) = %t, want %t", id, got, want)
			}
		}
	}

	testutil.WriteFile(t, c.Path, commonEntries+"  - {id: edited, sessions: all}\n")
	reloadAndCheck(map[string]bool{"same": true, "job": true, "key": true, "file": true, "edited": false, "removed": false})
	mustSucceed(t, os.Chtimes(keyFile, time.Time{}, time.Unix(1, 0)))
	reloadAndCheck(map[string]bool{"file": true})
	testutil.WriteFile(t, keyFile, key+"\n")
	reloadAndCheck(map[string]bool{"same": true, "job": true, "key": true, "file": false})
}
