package clients_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/testutil"
)

// files maps file names to contents.
type files map[string]string

// newDir writes the given files to a temporary directory and returns its path.
func newDir(t *testing.T, contents files) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range contents {
		testutil.WriteFile(t, filepath.Join(dir, name), text)
	}
	return dir
}

// TestDirectoryMerge checks the rules in merge.go. Each case starts with client "a" in
// a.yaml and client "b" in b.YAML (extensions are case-insensitive), then writes or removes
// files step by step. The unknown key in "grant: x" makes an entry invalid.
func TestDirectoryMerge(t *testing.T) {
	t.Parallel()
	_, hash := clients.NewSecret()
	withSecret := func(id string) string { return renderFile(t, clientsfile.Entry{ID: id, Secrets: []string{hash}}) }
	const removed = "" // file contents that mean "delete the file"

	type step struct {
		name         string
		write        files
		wantClients  string // the active client IDs afterward
		wantRejected string // the wholly or partly rejected files
	}

	for name, steps := range map[string][]step{
		"valid changes": {
			{name: "a file is added", write: files{"c.yml": "clients: [{id: c}]"}, wantClients: "a b c"},
			{name: "a file's client list is emptied", write: files{"c.yml": "clients: []"}, wantClients: "a b"},
			{name: "a file is removed", write: files{"b.YAML": removed}, wantClients: "a"},
			{name: "unrelated files are ignored", write: files{".d.yaml": invalidFile, "d.yaml~": invalidFile, "README.md": "x"}, wantClients: "a"},
		},
		"an invalid file keeps its unchanged clients": {
			{name: "one file is invalid", write: files{"a.yaml": invalidFile}, wantClients: "a b", wantRejected: "a.yaml"},
			{name: "another file changes", write: files{"b.YAML": "clients: [{id: e}]"}, wantClients: "a e", wantRejected: "a.yaml"},
			{name: "both files are invalid", write: files{"b.YAML": "x: 1\nclients: [{id: e}]"}, wantClients: "a e", wantRejected: "a.yaml b.YAML"},
			{name: "the first file is fixed", write: files{"a.yaml": "clients: [{id: f}]"}, wantClients: "e f", wantRejected: "b.YAML"},
			{name: "the second file is removed", write: files{"b.YAML": removed}, wantClients: "f"},
		},
		"issuer in another file": {
			{
				name: "the issuer exists",
				write: files{
					"a.yaml": `issuers: [{name: ci, issuer: "https://ci"}]`,
					"b.YAML": "clients: [{id: b, assertions: [{issuer: ci, subject: s}]}]",
				},
				wantClients: "b",
			},
			{
				name:        "client b references an unknown issuer and stops",
				write:       files{"b.YAML": "clients: [{id: b, assertions: [{issuer: cd, subject: s}]}, {id: c}]"},
				wantClients: "c", wantRejected: "b.YAML",
			},
			{
				name:        "new client d references an unknown issuer and is rejected",
				write:       files{"b.YAML": "clients: [{id: d, assertions: [{issuer: cd, subject: s}]}, {id: c}]"},
				wantClients: "c", wantRejected: "b.YAML",
			},
			{
				name:        "issuer cd is added",
				write:       files{"a.yaml": `issuers: [{name: ci, issuer: "https://ci"}, {name: cd, issuer: "https://cd"}]`},
				wantClients: "c d",
			},
			{
				name:        "a conflicting definition of issuer cd in a new file is ignored",
				write:       files{"e.yaml": `issuers: [{name: cd, issuer: "https://other"}]`},
				wantClients: "c d",
			},
			{
				name:        "both definitions of issuer cd are removed, and client d stays active",
				write:       files{"a.yaml": "clients: []", "e.yaml": removed},
				wantClients: "c d", wantRejected: "b.YAML",
			},
		},
		"a client moves to another file": {
			{name: "moved to the first file", write: files{"a.yaml": "clients: [{id: a}, {id: b}]", "b.YAML": "clients: []"}, wantClients: "a b"},
			{name: "moved to the last file", write: files{"a.yaml": "clients: [{id: a}]", "b.YAML": "clients: [{id: b}]"}, wantClients: "a b"},
			{name: "the files swap clients", write: files{"a.yaml": "clients: [{id: b}]", "b.YAML": "clients: [{id: a}]"}, wantClients: "a b"},
		},
		"two files have the same client": {
			{name: "identical entries", write: files{"c.yaml": "clients: [{id: b}, {id: x}]"}, wantClients: "a b x"},
			{name: "the new entry for b is edited and wins the conflict", write: files{"c.yaml": "clients: [{id: b, introspect: true}, {id: x}]"}, wantClients: "a b x", wantRejected: "b.YAML"},
			{name: "the old entry for b is removed", write: files{"b.YAML": "clients: []"}, wantClients: "a b x"},
			{
				name:        "two new entries for y conflict, and both are rejected",
				write:       files{"b.YAML": "clients: [{id: y}]", "a.yaml": "clients: [{id: y, introspect: true}]"},
				wantClients: "b x", wantRejected: "a.yaml b.YAML",
			},
		},
		"invalid entry": {
			{name: "a new entry is invalid", write: files{"a.yaml": "clients: [{id: a}, {id: c, grant: x}]"}, wantClients: "a b", wantRejected: "a.yaml"},
			{name: "an active entry becomes invalid", write: files{"a.yaml": "clients: [{id: a, grant: x}, {id: c}]"}, wantClients: "b c", wantRejected: "a.yaml"},
			{name: "the other entry is removed", write: files{"a.yaml": "clients: [{id: a, grant: x}]"}, wantClients: "b", wantRejected: "a.yaml"},
			{name: "the entry is fixed", write: files{"a.yaml": "clients: [{id: a}]"}, wantClients: "a b"},
		},
		"two clients have the same secret": {
			{name: "only client a has the secret", write: files{"a.yaml": withSecret("a")}, wantClients: "a b"},
			{name: "the new client z reuses the secret and is rejected", write: files{"b.YAML": withSecret("z")}, wantClients: "a", wantRejected: "b.YAML"},
		},
		"all files disappear, as with an unmounted volume": {
			{name: "the clients stay active", write: files{"a.yaml": removed, "b.YAML": removed}, wantClients: "a b", wantRejected: "a.yaml b.YAML"},
			{name: "only one file reappears", write: files{"a.yaml": validFileA}, wantClients: "a"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := newDir(t, files{"a.yaml": validFileA, "b.YAML": validFileB})
			f := newFixture(t, dir)

			for _, s := range steps {
				for file, text := range s.write {
					if text == removed {
						removeFile(t, filepath.Join(dir, file))
					} else {
						testutil.WriteFile(t, filepath.Join(dir, file), text)
					}
				}

				_ = f.Reload() // checkRejected checks the errors
				if got := strings.Join(f.IDs(), " "); got != s.wantClients {
					t.Errorf("%s: got clients %q, want %q", s.name, got, s.wantClients)
				}
				f.checkRejected(s.name, s.wantRejected)
			}
		})
	}
}

// checkRejected checks that the registry's errors and metrics report exactly the files in
// want, which is a space-separated list.
func (f *fixture) checkRejected(step, want string) {
	f.t.Helper()
	var rejected []string
	for _, err := range f.Errors() {
		path, _, _ := strings.Cut(err.Error(), ":")
		name := filepath.Base(path)
		rejected = append(rejected, name)
		if testutil.MetricSum(f.t, f.metrics, "signet_clients_refused", name) != 1 {
			f.t.Errorf("%s: signet_clients_refused is not 1 for %s", step, name)
		}
	}
	if got := strings.Join(rejected, " "); got != want {
		f.t.Errorf("%s: got rejected files %q, want %q: %v", step, got, want, f.Errors())
	}
	if wantStale := want != ""; f.isStale() != wantStale {
		f.t.Errorf("%s: got stale %t, want %t", step, f.isStale(), wantStale)
	}
}

func removeFile(t *testing.T, path string) {
	t.Helper()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
}

// At startup, one team's errors must not affect another team's clients. The only inactive
// clients are "d", which has conflicting entries, and the client in the invalid file.
func TestOpenDirectory(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newDir(t, files{
		"a.yaml": validFileA,
		"b.yaml": "clients: [{id: 'c:d'}]",
		"c.yaml": validFileA, // an identical entry is not a conflict
		"d.yaml": "clients: [{id: d}]",
		"e.yaml": "clients: [{id: d, introspect: true}, {id: e}]",
	}))

	if ids := f.IDs(); !slices.Equal(ids, []string{"a", "e"}) {
		t.Errorf("got clients %q, want a and e", ids)
	}
	f.checkRejected("at startup", "b.yaml d.yaml e.yaml")

	// Lookup must still find "d", so that no other client can use that ID as a subject.
	c, known := f.Lookup("d")
	if !known {
		t.Fatal("Lookup did not find rejected client d")
	}
	if c.Introspect || c.Allows(clients.GrantClientCredentials) {
		t.Errorf("rejected client d has permissions: %+v", c)
	}
	for _, want := range []string{"is not a valid client ID", "already used by a client in d.yaml", "already used by a client in e.yaml"} {
		if log := f.log.String(); !strings.Contains(log, want) {
			t.Errorf("log does not contain %q:\n%s", want, log)
		}
	}
}

// Open fails if the directory has no usable clients file.
func TestOpenDirectoryErrors(t *testing.T) {
	t.Parallel()
	for _, contents := range []files{{}, {"notes.txt": validFileA}} {
		if _, err := clients.Open(clients.Config{Path: newDir(t, contents)}); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%v: got %v, want fs.ErrNotExist", slices.Collect(maps.Keys(contents)), err)
		}
	}
	_, err := clients.Open(clients.Config{Path: newDir(t, files{"a.yaml": invalidFile})})
	if err == nil || !strings.Contains(err.Error(), "a.yaml:3: ") {
		t.Errorf("got %v, want an error about line 3 of a.yaml", err)
	}
}

// A leaked secret is replaced while the directory holds a stale copy of the file. The
// edited file must win, whether it is the original or the copy, and regardless of when the
// copy appeared. After a restart, the registry cannot determine which file is newer, so it
// must reject both secrets.
func TestEditedFileWinsOverStaleCopy(t *testing.T) {
	t.Parallel()
	const original = "orders.yaml"
	const duplicate = "orders - Kopie.yaml" // the name that German Windows gives a copy
	for name, c := range map[string]struct {
		copyAtStart        bool
		changed, unchanged string
	}{
		"copy exists at startup":     {copyAtStart: true, changed: original, unchanged: duplicate},
		"copy created after startup": {changed: original, unchanged: duplicate},
		"copy created, then edited":  {changed: duplicate, unchanged: original},
	} {
		leakedSecret, leakedHash := clients.NewSecret()
		newSecret, newHash := clients.NewSecret()
		withSecret := func(hash string) string {
			return renderFile(t, clientsfile.Entry{ID: "orders", Secrets: []string{hash}}, clientsfile.Entry{ID: "others"})
		}
		dir := newDir(t, files{original: withSecret(leakedHash)})
		makeCopy := func() { testutil.WriteFile(t, filepath.Join(dir, duplicate), withSecret(leakedHash)) }
		if c.copyAtStart {
			makeCopy()
		}
		f := newFixture(t, dir)
		if !c.copyAtStart {
			makeCopy()
		}
		if err := f.Reload(); err != nil {
			t.Errorf("%s: %v", name, err)
		}

		// The edited entry wins, and the stale one is rejected.
		testutil.WriteFile(t, filepath.Join(dir, c.changed), withSecret(newHash))
		message := fmt.Sprint(f.Reload())
		if !strings.HasPrefix(message, c.unchanged+":2: ") || !strings.Contains(message, "in "+c.changed) {
			t.Errorf("%s: got %s, want an error saying that line 2 of %q conflicts with %q", name, message, c.unchanged, c.changed)
		}
		accepts := func(f *fixture, secret string) bool {
			client, err := f.Authenticate("orders", secret)
			return err == nil && !client.Rejected
		}
		if accepts(f, leakedSecret) || !accepts(f, newSecret) {
			t.Errorf("%s: leaked secret was accepted, or new secret was rejected", name)
		}

		// After a restart, both entries for "orders" are rejected.
		restarted := newFixture(t, dir)
		if accepts(restarted, leakedSecret) || accepts(restarted, newSecret) {
			t.Errorf("%s: a secret was accepted after a restart", name)
		}
		if !restarted.hasClient("others")() {
			t.Errorf("%s: after a restart, got clients %q, want the unedited client to be active", name, restarted.IDs())
		}
		if errs := restarted.Errors(); len(errs) != 2 {
			t.Errorf("%s: after a restart, got %d rejected files, want 2: %v", name, len(errs), errs)
		}
	}
}

// An edit replaces a leaked secret but also makes the entry invalid. The leaked secret must
// stop working immediately, and the new secret must not work until the entry is fixed.
func TestSecretReplacedInRejectedEntry(t *testing.T) {
	t.Parallel()
	leakedSecret, leakedHash := clients.NewSecret()
	newSecret, newHash := clients.NewSecret()
	entry := func(hash, moreSettings string) string {
		return "clients: [{id: a, secrets: [\"" + hash + "\"]" + moreSettings + "}]"
	}

	for name, text := range map[string]string{
		"an unknown key":                 entry(newHash, ", grant: x"),
		"a missing key file":             entry(newHash, ", keys: {file: gone}"),
		"an unknown issuer":              entry(newHash, ", assertions: [{issuer: x, subject: y}]"),
		"no valid secret":                entry("sha256:x", ""),
		"one valid and one invalid hash": entry(newHash+`", "sha256:x`, ""),
	} {
		f := newFixture(t, newClientsFile(t))
		testutil.WriteFile(t, f.path, entry(leakedHash, ""))
		if err := f.Reload(); err != nil {
			t.Fatal(err)
		}

		testutil.WriteFile(t, f.path, text)
		if err := f.Reload(); err == nil {
			t.Errorf("%s: entry was accepted", name)
		}
		if status := authStatus(f.Registry, "a", leakedSecret); status != 401 {
			t.Errorf("%s: leaked secret: got %d, want 401", name, status)
		}
		if status := authStatus(f.Registry, "a", newSecret); status != 503 && strings.Contains(text, newHash) {
			t.Errorf("%s: new secret: got %d, want 503", name, status)
		}
	}
}

func TestRunDetectsAddedAndRemovedFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := newDir(t, files{"a.yaml": validFileA})
		f := newRunningFixture(t, dir)
		replaceFile(t, filepath.Join(dir, "b.yaml"), validFileB)
		f.waitFor("b is active", f.hasClient("b"))
		removeFile(t, filepath.Join(dir, "a.yaml"))
		f.waitFor("a is removed", func() bool { return !f.hasClient("a")() })
	})
}
