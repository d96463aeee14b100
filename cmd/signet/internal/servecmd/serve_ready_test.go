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
	"signet/vaultkeys/vaultapi"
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

// The outage hides a damaged part of the log at first.
func TestReplicaThatHasNotReadTheLogDoesNotStayReady(t *testing.T) {
	t.Parallel()
	fake, vault := clitest.FakeTransit(t)
	head := map[string]any{"data": map[string]string{"segment": `{"v":1,"log":"x","n":1,"writes":[{"tag":"t"}]}`}}
	if _, err := fake.Write(t.Context(), "signet-revocations/data/log/head", head, nil); err != nil {
		t.Fatal(err)
	}
	fake.Fail(func(_, path string) error {
		if strings.HasSuffix(path, "/log/0") {
			return vaultapi.ErrUnavailable
		}
		return nil
	})
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	r := startServe(t, clitest.WriteConfig(t, files), secret)
	r.waitListening()
	r.waitUntil("the replica is ready", func() bool { return r.probe("/readyz") == http.StatusOK })

	fake.Fail(nil)
	r.waitUntil("the probe names the remedy", func() bool { return strings.Contains(r.page("/readyz"), "vault kv undelete") })
}
