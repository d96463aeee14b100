package clients_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// This test is not parallel, because goleak would report the goroutines of other tests.
func TestRunStopsOnCancel(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())

	synctest.Test(t, func(t *testing.T) {
		// Cancel after Run has applied a change.
		f := newFixture(t, newClientsFile(t))
		stop := f.run()
		testutil.WriteFile(t, f.path, validFileB)
		f.waitFor("client b is active", f.hasClient("b"))
		stop()

		// Cancel while Run waits for a changed file to settle.
		f = newFixture(t, newClientsFile(t))
		testutil.WriteFile(t, f.path, validFileB)
		stop = f.run()
		synctest.Wait()
		start := time.Now()
		stop()
		if waited := time.Since(start); waited > 0 {
			t.Errorf("Run returned %s after cancellation", waited)
		}

		// Cancel before Run starts, with the file missing.
		if err := os.RemoveAll(filepath.Dir(f.path)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := f.Run(ctx); err != nil {
			t.Error(err)
		}
	})
}

// A path under /proc/self/fd keeps pointing to the old file after the file is replaced,
// like a single-file bind mount in a container. The registry must report this as an error.
func TestBindMountedFileReplaced(t *testing.T) {
	t.Parallel()
	realtest.NeedLinux(t, "/proc")
	synctest.Test(t, func(t *testing.T) {
		path := newClientsFile(t)
		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = file.Close() })
		f := newFixture(t, fmt.Sprintf("/proc/self/fd/%d", file.Fd()))
		f.run()
		replaceFile(t, path, validFileB)
		f.waitForRejection(1, "mount the directory")
	})
}

func TestRunRecoversFromMissingDirectory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "conf", "clients.yaml")
		if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		testutil.WriteFile(t, path, validFileA)
		f := newFixture(t, path)
		if err := os.RemoveAll(filepath.Dir(path)); err != nil {
			t.Fatal(err)
		}
		f.run()
		f.waitForRejection(1, "no such file")
		if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		testutil.WriteFile(t, path, validFileB)
		f.waitFor("client b is active", f.hasClient("b"))
	})
}

// A file that stays invalid is logged and counted once a minute, not at every poll.
func TestErrorIsRepeatedEveryMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newRunningFixture(t, newClientsFile(t))
		replaceFile(t, f.path, invalidFile)
		for reports := 1; reports <= 3; reports++ {
			f.waitForRejection(float64(reports), "is not a valid client ID")

			time.Sleep(59 * time.Second)
			logged := strings.Count(f.log.String(), "level=ERROR")
			if logged != reports || !f.hasReloadCount("error", float64(reports))() {
				t.Fatalf("after %d minutes the error was logged %d times, want %d:\n%s", reports-1, logged, reports, f.log)
			}
		}
	})
}

// The test writes the clients file line by line. Each partial file is valid, so the
// registry must not load the file until it has been stable for 200 ms.
func TestHalfWrittenFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newRunningFixture(t, newClientsFile(t))
		replaceFile(t, f.path, validFileB)
		f.waitFor("Run has started", f.hasClient("b"))
		file, err := os.Create(f.path)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = file.Close() }()
		lines := []string{validFileA}
		for i := range 200 {
			lines = append(lines, fmt.Sprintf("  - id: n%d\n", i))
		}

		for _, line := range lines {
			if _, err := file.WriteString(line); err != nil {
				t.Fatal(err)
			}
			time.Sleep(150 * time.Millisecond)
		}

		f.waitFor("the whole file is active", f.hasClient("n199"))
		// Expect one reload for validFileB and one for the complete file.
		if !f.hasReloadCount("ok", 2)() || !f.hasReloadCount("error", 0)() {
			t.Errorf("the half-written file was applied:\n%s", f.log)
		}
	})
}

func TestReload(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newClientsFile(t))
	if err := f.Reload(); err != nil || !f.hasClient("a")() {
		t.Errorf("valid file: got clients %q, %v", f.IDs(), err)
	}

	replaceFile(t, f.path, invalidFile)
	err := f.Reload()
	if all := violations(t, err); len(all) != 2 || !strings.Contains(err.Error(), "clients.yaml:3: ") {
		t.Errorf("invalid file: got %v, want two violations, one on line 3", err)
	}
	f.waitForRejection(1, "is not a valid client ID")

	removeFile(t, f.path)
	if err := f.Reload(); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no file: got %v, want os.ErrNotExist", err)
	}
	f.waitForRejection(2, "no such file")

	testutil.WriteFile(t, f.path, "clients: []\n")
	if err := f.Reload(); err != nil {
		t.Errorf("file without clients: %v", err)
	}
	expect.Equal(t, "number of clients", f.Len(), 0)
	expect.Equal(t, "stale", f.isStale(), false)
	if log := f.log.String(); !strings.Contains(log, "no clients are configured") {
		t.Errorf("log does not warn that there are no clients:\n%s", log)
	}
}

// After each step of a rotation, exactly the secrets whose hashes are listed must work.
func TestSecretRotation(t *testing.T) {
	t.Parallel()
	oldSecret, oldHash := clients.NewSecret()
	newSecret, newHash := clients.NewSecret()
	f := newFixture(t, newClientsFile(t))
	for _, hashes := range [][]string{{oldHash}, {oldHash, newHash}, {newHash}, nil} {
		replaceFile(t, f.path, renderFile(t, clientsfile.Entry{ID: "a", Secrets: hashes}))
		if err := f.Reload(); err != nil {
			t.Fatal(err)
		}
		for hash, secret := range map[string]string{oldHash: oldSecret, newHash: newSecret} {
			_, err := f.Authenticate("a", secret)
			accepted := err == nil
			if want := slices.Contains(hashes, hash); accepted != want {
				t.Errorf("hashes %q: secret for %s accepted = %t, want %t", hashes, hash, accepted, want)
			}
		}
	}
}

// The clients file cycles through two valid versions and an invalid one. Client "x" must always
// exist, and its audience and scope must come from the same version. With -race, this test
// also checks the locking.
func TestAuthenticateDuringReload(t *testing.T) {
	t.Parallel()
	secret, hash := clients.NewSecret()
	versions := []string{
		renderFile(t, clientsfile.Entry{ID: "x", Secrets: []string{hash}, Audiences: []string{"one"}, Scopes: []string{"one"}}),
		renderFile(t, clientsfile.Entry{ID: "x", Secrets: []string{hash}, Audiences: []string{"two"}, Scopes: []string{"two"}}),
	}
	versions = append(versions, versions[1]+"  - id: y\n\tx\n")
	path := filepath.Join(t.TempDir(), "clients.yaml")
	testutil.WriteFile(t, path, versions[0])
	f := newRunningFixture(t, path)

	authenticate := func() error {
		c, err := f.Authenticate("x", secret)
		if err != nil {
			return err
		}
		audience, err := c.Audience(nil)
		if err != nil {
			return err
		}
		scope, err := c.ScopesFor(c.Audiences).Scope("")
		if err != nil {
			return err
		}
		if audience[0] != scope {
			return fmt.Errorf("audience %q and scope %q come from different versions", audience, scope)
		}
		if _, err := f.Authenticate("x", "wrong"); err == nil {
			return errors.New("an incorrect secret was accepted")
		}
		return nil
	}

	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for ctx.Err() == nil {
				if err := authenticate(); err != nil {
					t.Error(err)
					return
				}
				runtime.Gosched() // do not starve the reloads
			}
		})
	}

	for i := range 100 {
		replaceFile(t, path, versions[i%len(versions)])
		_ = f.Reload() // every third version is invalid
	}
	stop()
	callers.Wait()
}

// OnLoad is called once for each version of the file, valid or not. The digest must match
// the output of sha256sum, so any byte order mark is hashed too.
func TestOnLoad(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var results []clients.LoadResult
	path := newClientsFile(t)

	f := newFixture(t, path, func(c *clients.Config) {
		c.OnLoad = func(l clients.LoadResult) {
			mu.Lock()
			defer mu.Unlock()
			results = append(results, l)
		}
	})

	texts := []string{validFileA, invalidFile, "\ufeff" + validFileB, "# comment\n" + validFileB}
	for _, text := range texts[1:] { // newFixture already loaded texts[0]
		replaceFile(t, path, text)
		if err := f.Reload(); (err != nil) != (text == invalidFile) {
			t.Fatalf("%q: %v", text, err)
		}
	}

	if len(results) != len(texts) {
		t.Fatalf("OnLoad was called %d times, want %d", len(results), len(texts))
	}

	for i, text := range texts {
		// There is always one client, because the invalid file leaves its entry unchanged.
		got := results[i]
		if got.Digest != sha256.Sum256([]byte(text)) || got.Clients != 1 {
			t.Errorf("%q: got %+v, want one client and the digest of the text", text, got)
		}
		if wantErr := text == invalidFile; (got.Err != nil) != wantErr {
			t.Errorf("%q: got error %v, want error = %t", text, got.Err, wantErr)
		}
	}
}

// signet_clients_fingerprint must change exactly when the active clients do.
func TestFingerprint(t *testing.T) {
	t.Parallel()
	f := newFixture(t, newClientsFile(t))
	fingerprint := func() float64 { return testutil.MetricSum(f.t, f.metrics, "signet_clients_fingerprint") }
	for _, step := range []struct {
		name, text string
		wantChange bool
	}{
		{name: "invalid file", text: invalidFile, wantChange: false},
		{name: "different client", text: validFileB, wantChange: true},
		{name: "comment added", text: "# comment\n" + validFileB, wantChange: false},
	} {
		before := fingerprint()
		replaceFile(t, f.path, step.text)
		_ = f.Reload() // one step is deliberately invalid
		if changed := fingerprint() != before; changed != step.wantChange {
			t.Errorf("%s: fingerprint changed = %t, want %t", step.name, changed, step.wantChange)
		}
	}
}

// Client "a" has an unknown setting, as it might after a rollback to an older release.
// Authenticating with its secret must return a placeholder client that has no permissions,
// and the log must name the client.
func TestRejectedClient(t *testing.T) {
	t.Parallel()
	secret, hash := clients.NewSecret()
	entry := func(extraSettings string) string {
		return "clients: [{id: a, secrets: [\"" + hash + "\"], introspect: true" + extraSettings + "}, {id: b}]"
	}
	const unknownSetting = ", future_setting: 1"
	path := filepath.Join(t.TempDir(), "clients.yaml")
	testutil.WriteFile(t, path, entry(unknownSetting))
	f := newFixture(t, path)
	checkRejected := func(rejected bool) {
		t.Helper()
		c, err := f.Authenticate("a", secret)
		if err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "Rejected", c.Rejected, rejected)
		expect.Equal(t, "Introspect", c.Introspect, !rejected)
		if _, err := f.Authenticate("a", secret+"x"); !errors.Is(err, clients.ErrAuthentication) {
			t.Errorf("wrong secret: got %v, want ErrAuthentication", err)
		}
	}
	checkRejected(true)
	if log := f.log.String(); !strings.Contains(log, "missing=[a]") {
		t.Errorf("log does not report client a as missing: %s", log)
	}

	testutil.WriteFile(t, path, entry(""))
	if err := f.Reload(); err != nil {
		t.Fatal(err)
	}
	checkRejected(false)
	testutil.WriteFile(t, path, entry(unknownSetting))
	if err := f.Reload(); err == nil {
		t.Fatal("invalid entry was accepted")
	}
	checkRejected(true)
}
