package clients_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"signet/clients"
	"signet/testutil"
)

// manyFiles is too many for a poll to read them all.
const manyFiles = 1000

// newIdleFixture returns a registry whose files in dir have been unchanged for minutes, by its clock.
// It first adds manyFiles others.
func newIdleFixture(t *testing.T, dir string) *fixture {
	t.Helper()
	for n := range manyFiles {
		testutil.WriteFile(t, filepath.Join(dir, fmt.Sprintf("other-%d.yaml", n)), "clients: []\n")
	}
	now := modTime(t, dir)
	f := newFixture(t, dir, func(c *clients.Config) { c.Now = func() time.Time { return now } })
	for range 2 {
		now = now.Add(time.Hour)
		mustSucceed(t, f.Reload())
	}

	// The file system's clock has to move on too.
	probe := filepath.Join(t.TempDir(), "probe")
	touch := func() time.Time {
		testutil.WriteFile(t, probe, "x")
		return modTime(t, probe)
	}
	start := touch()
	for !touch().After(start) { // synctest's clock cannot time this
	}
	return f
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func modTime(t *testing.T, path string) time.Time {
	t.Helper()
	info, err := os.Stat(path)
	mustSucceed(t, err)
	return info.ModTime()
}

func TestIdlePollReadsFewFiles(t *testing.T) {
	f := newIdleFixture(t, t.TempDir())
	// Reading a file takes about twelve allocations.
	if got := testing.AllocsPerRun(3, func() { _ = f.Reload() }); got > 6*manyFiles {
		t.Errorf("got %v allocations in a poll of %d unchanged files, want at most 6 for each", got, manyFiles)
	}
}

func TestEditAmongManyIdleFiles(t *testing.T) {
	t.Parallel()
	dir, elsewhere := t.TempDir(), t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name+".yaml") }
	entry := func(id string) string { return "clients:\n  - id: " + id + "\n" }
	// keepingTime writes an entry to a file, and restores the times of the file and of dir.
	keepingTime := func(write func(testing.TB, string, string), path, id string) {
		file, directory := modTime(t, path), modTime(t, dir)
		write(t, path, entry(id))
		mustSucceed(t, os.Chtimes(path, file, file))
		mustSucceed(t, os.Chtimes(dir, directory, directory))
	}

	for _, name := range []string{"overwritten", "renamed", "deleted"} {
		testutil.WriteFile(t, in(name), entry(name+"-old"))
	}
	target := filepath.Join(elsewhere, "target")
	testutil.WriteFile(t, target, entry("linked-old"))
	mustSucceed(t, os.Symlink(target, in("linked")))
	f := newIdleFixture(t, dir)

	for _, step := range []struct {
		name    string
		edit    func()
		wantNew bool
	}{
		{"overwritten", func() { keepingTime(testutil.WriteFile[string], in("overwritten"), "overwritten-new") }, true},
		{"linked", func() { keepingTime(replaceFile, target, "linked-new") }, true},
		{"deleted", func() { mustSucceed(t, os.Remove(in("deleted"))) }, false},
		{"renamed", func() { keepingTime(replaceFile, in("renamed"), "renamed-new") }, true},
		{"added", func() { testutil.WriteFile(t, in("added"), entry("added-new")) }, true},
	} {
		step.edit()
		mustSucceed(t, f.Reload())
		if f.hasClient(step.name + "-old")() {
			t.Errorf("%s: the old client is still active", step.name)
		}
		if got := f.hasClient(step.name + "-new")(); got != step.wantNew {
			t.Errorf("%s: the new client is active: got %t, want %t", step.name, got, step.wantNew)
		}
	}
}

func TestRunAmongManyFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		path := filepath.Join(dir, "a.yaml")
		testutil.WriteFile(t, path, validFileA)
		f := newIdleFixture(t, dir)
		f.run()

		for _, step := range []struct {
			name, text, id string
			write          func(testing.TB, string, string)
			within         time.Duration
		}{
			{"overwritten", validFileB, "b", testutil.WriteFile[string], 2500 * time.Millisecond},
			{"renamed", validFileA, "a", replaceFile, 1500 * time.Millisecond},
		} {
			synctest.Wait()
			step.write(t, path, step.text)
			time.Sleep(step.within)
			if !f.hasClient(step.id)() {
				t.Errorf("%s: client %s is not active after %s", step.name, step.id, step.within)
			}
		}
	})
}
