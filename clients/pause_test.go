package clients_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/clients"
	"signet/testutil"
)

// newPausableFixture opens a registry whose client has a secret and an assertion rule. The
// returned function removes both credentials from the file, then simulates a process pause
// by advancing the registry's clock.
func newPausableFixture(t *testing.T) (f *fixture, pause func()) {
	t.Helper()
	var clockOffset atomic.Int64
	path := testutil.TempFile(t, "clients.yaml", expand(ciIssuer+"\nclients: [{id: a, secrets: [OLD], assertions: [OLDJOB]}]"))
	f = newFixture(t, path, func(c *clients.Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(clockOffset.Load())) }
	})
	return f, func() {
		testutil.WriteFile(t, path, expand(ciIssuer+"\nclients: [{id: a, secrets: [NEW]}]"))
		clockOffset.Add(int64(time.Minute))
	}
}

func TestReloadAfterPause(t *testing.T) {
	t.Parallel()
	for name, accepts := range map[string]func(*fixture, *clients.Client) bool{
		"secret":            func(f *fixture, _ *clients.Client) bool { return authStatus(f.Registry, "a", "old") == 200 },
		"assertion":         func(f *fixture, _ *clients.Client) bool { return clientForSubject(f.Registry, "old") != nil },
		"request in flight": func(f *fixture, c *clients.Client) bool { return f.IsUnchanged(c, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f, pause := newPausableFixture(t)
				f.run()
				synctest.Wait()
				client, _ := f.Lookup("a")
				if !accepts(f, client) {
					t.Fatal("the caller was rejected before the pause")
				}
				pause()
				if accepts(f, client) {
					t.Error("the caller was still accepted after the pause")
				}
			})
		})
	}
}

// This test runs in real time because synctest cannot advance its clock while goroutines
// wait on a sync.Once.
func TestConcurrentLookupsWaitForReloadAfterPause(t *testing.T) {
	t.Parallel()
	f, pause := newPausableFixture(t)
	f.run()
	text := string(testutil.ReadFile(t, f.path))
	testutil.WriteFile(t, f.path, text+"\n# This comment triggers a reload, which shows that Run has started.")
	testutil.PollUntil(t, 20*time.Second, "the first reload", f.hasReloadCount("ok", 1), f.log)
	pause()
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			if got := authStatus(f.Registry, "a", "old"); got != 401 {
				t.Errorf("removed secret: got %d, want 401", got)
			}
		})
	}
	callers.Wait()
}
