package servecmd

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

// startWithFaultyLog starts a replica whose writes to the revocation log receive the returned
// status, unless that is zero.
func startWithFaultyLog(t *testing.T, first int32) (*runningReplica, *atomic.Int32) {
	t.Helper()
	fake, _ := clitest.FakeTransit(t)
	status := new(atomic.Int32)
	status.Store(first)
	vault := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := status.Load(); code != 0 && r.Method != http.MethodGet && strings.Contains(r.URL.Path, "/data/log/") {
			clitest.Respond(int(code), `{"errors":["permission denied"]}`)(w, r)
			return
		}
		fake.ServeHTTP(w, r)
	}))
	t.Cleanup(vault.Close)

	files, secret := replicaFiles(t, vault.URL, miniredis.RunT(t).Addr(), "drain: 0s")
	r := startServe(t, clitest.WriteConfig(t, files), secret)
	r.waitListening()
	return r, status
}

func TestOutageOfLogDoesNotKeepReplicaUnready(t *testing.T) {
	t.Parallel()
	r, status := startWithFaultyLog(t, http.StatusServiceUnavailable)
	r.waitUntil("the replica is ready", func() bool { return r.probe("/readyz") == http.StatusOK })

	status.Store(http.StatusForbidden)
	r.waitUntil("the log needs an operator", func() bool { return strings.Contains(r.page("/status"), "The revocation log is unusable") })
	expect.Equal(t, "status of a replica that has been ready", r.probe("/readyz"), http.StatusOK)
}

func TestLogThatNeedsAnOperatorStallsRollout(t *testing.T) {
	t.Parallel()
	r, status := startWithFaultyLog(t, http.StatusForbidden)
	r.waitUntil("the probe names the remedy", func() bool { return strings.Contains(r.page("/readyz"), "signet vault init") })
	expect.Equal(t, "status", r.probe("/readyz"), http.StatusServiceUnavailable)

	status.Store(0)
	r.waitUntil("the replica is ready", func() bool { return r.probe("/readyz") == http.StatusOK })
	r.waitUntil("it has copied the log", func() bool { return strings.Contains(r.log.String(), "copied the revocation log into Redis") })
	clitest.WantContains(t, r.log.String(), "reading the revocation log", "copying the revocation log into Redis")
}
