package clients_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/clients"
	"signet/testutil"
)

// These clients files are used by many tests. invalidFile is rejected as a whole because of
// its unknown top-level key. It also contains an invalid client ID, and client "a" unchanged.
const (
	validFileA  = "clients:\n  - id: a\n"
	validFileB  = "clients:\n  - id: b\n"
	invalidFile = validFileA + "  - id: \"c:d\"\nversion: 2\n"
)

// A fixture is a registry with its metrics and log.
type fixture struct {
	*clients.Registry
	t       *testing.T
	path    string
	metrics *prometheus.Registry
	log     *testutil.LogBuffer
}

// newFixture opens a registry at path after applying opts to its Config. It does not call
// Run.
func newFixture(t *testing.T, path string, opts ...func(*clients.Config)) *fixture {
	t.Helper()
	f := &fixture{t: t, path: path, metrics: prometheus.NewRegistry(), log: &testutil.LogBuffer{}}
	c := clients.Config{
		Path: path, Logger: slog.New(slog.NewTextHandler(f.log, nil)), Registerer: f.metrics,
	}
	for _, apply := range opts {
		apply(&c)
	}
	var err error
	if f.Registry, err = clients.Open(c); err != nil {
		t.Fatal(err)
	}
	return f
}

// run calls Run in the background until the test ends or stop is called. Run polls once a
// second, so tests that wait for a reload should use synctest.
func (f *fixture) run() (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		select {
		case err := <-done:
			if err != nil {
				f.t.Errorf("Run: %v", err)
			}
		case <-time.After(20 * time.Second):
			f.t.Error("Run did not return after cancellation")
		}
	})
	f.t.Cleanup(stop)
	return stop
}

// newRunningFixture is like newFixture but also calls Run in the background until the test
// ends.
func newRunningFixture(t *testing.T, path string) *fixture {
	t.Helper()
	f := newFixture(t, path)
	f.run()
	return f
}

// waitFor waits until condition is true. It fails the test after 20 seconds.
func (f *fixture) waitFor(what string, condition func() bool) {
	f.t.Helper()
	testutil.PollUntil(f.t, 20*time.Second, what, condition, f.log)
}

// hasClient returns a function that reports whether the given client is active.
func (f *fixture) hasClient(id string) func() bool {
	return func() bool { return slices.Contains(f.IDs(), id) }
}

// hasReloadCount returns a function that reports whether exactly n reloads had the given
// result.
func (f *fixture) hasReloadCount(result string, n float64) func() bool {
	return func() bool { return testutil.MetricSum(f.t, f.metrics, "signet_clients_reloads_total", result) == n }
}

// isStale reports whether signet_clients_stale is 1.
func (f *fixture) isStale() bool {
	return testutil.MetricSum(f.t, f.metrics, "signet_clients_stale") == 1
}

// waitForRejection waits until n reloads have failed and an error containing text has been
// logged. It then checks that client "a" is still active.
func (f *fixture) waitForRejection(n float64, text string) {
	f.t.Helper()
	f.waitFor("the failed reload is counted", f.hasReloadCount("error", n))
	f.waitFor("the error is logged", func() bool {
		log := f.log.String()
		return strings.Contains(log, "level=ERROR") && strings.Contains(log, text)
	})
	if !f.isStale() {
		f.t.Error("signet_clients_stale is not 1")
	}
	if !f.hasClient("a")() {
		f.t.Error(`client "a" is not active`)
	}
	if f.hasClient("c:d")() {
		f.t.Error("the client from the invalid file is active")
	}
}

// replaceFile replaces a file by renaming a new file over it, as editors and Vault Agent
// do.
func replaceFile(t testing.TB, path, text string) {
	t.Helper()
	testutil.WriteFile(t, path+".new", text)
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

// newClientsFile writes validFileA to a temporary file and returns its path.
func newClientsFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "clients.yaml")
	testutil.WriteFile(t, path, validFileA)
	return path
}
