package auditing_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// statusCounter requests tokens from a replica and counts the responses by status.
type statusCounter struct {
	stack  *harness.Stack
	counts [600]atomic.Int64 // indexed by status
}

// request sends a token request and returns the status, or 0 on a transport error.
func (c *statusCounter) request(t *testing.T) (status int) {
	resp, err := c.stack.Signet(0).TryPost("/oauth2/token", c.stack.Demo, url.Values{"grant_type": {"client_credentials"}})
	if err != nil {
		t.Error(err)
		return 0
	}
	c.counts[resp.Status].Add(1)
	return resp.Status
}

// requestUntilUnavailable requests tokens concurrently until a request receives a 503.
func (c *statusCounter) requestUntilUnavailable(t *testing.T) {
	var callers sync.WaitGroup
	var unavailable atomic.Bool
	for range 16 {
		callers.Go(func() {
			for !unavailable.Load() {
				if c.request(t) == http.StatusServiceUnavailable {
					unavailable.Store(true)
				}
			}
		})
	}
	callers.Wait()
}

// TestDiskFull fills the disk that holds a replica's issuance records. The replica must
// return 503 rather than issue an unrecorded token, and must recover without a restart once
// space is freed. Its records must still reconcile with Vault's audit log.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	for _, fsync := range []string{"everysec", "always"} {
		t.Run(fsync, func(t *testing.T) {
			t.Parallel()
			dir := smallDisk(t, "512k")
			ballast := filepath.Join(dir, "ballast") // takes up half the disk until it is removed
			testutil.WriteFile(t, ballast, make([]byte, 256<<10))
			stack := harness.New(t, &harness.Options{Audit: true, Records: dir, Fsync: fsync, Times: &steadyKeyTimes, LogLevel: "error"})
			statuses := &statusCounter{stack: stack}

			// A slow Vault also causes a 503, so only the metric shows that the disk is full.
			harness.Eventually(t, 2*time.Minute, "the disk is full", func() bool {
				statuses.requestUntilUnavailable(t)
				return strings.Contains(stack.Signet(0).Ops(t, "/metrics"), "\nsignet_audit_writable 0\n")
			})
			for range 20 {
				if status := statuses.request(t); status != http.StatusServiceUnavailable {
					t.Errorf("got status %d with a full disk, want 503", status)
				}
			}
			if err := os.Remove(ballast); err != nil {
				t.Fatal(err)
			}
			harness.Eventually(t, time.Minute, "the replica recovers", func() bool { return statuses.request(t) == http.StatusOK })

			for status := range statuses.counts {
				n := statuses.counts[status].Load()
				if n > 0 && status != http.StatusOK && status != http.StatusServiceUnavailable {
					t.Errorf("got %d responses with status %d, want only 200 and 503", n, status)
				}
			}

			// The records must reconcile and include every token.
			stack.Signet(0).Stop(t)
			newAuditor(t, stack).wantClean(t, "after a full disk")
			recordedJTIs := map[string]bool{}
			for _, r := range readRecords(t, stack.Records(0)) {
				if r.Event == "token" {
					recordedJTIs[r.JTI] = true
				}
			}
			delivered := statuses.counts[http.StatusOK].Load()
			if int64(len(recordedJTIs)) < delivered {
				t.Errorf("%d tokens were delivered, but only %d were recorded", delivered, len(recordedJTIs))
			}
			t.Logf("%d tokens delivered, %d requests rejected with 503", delivered, statuses.counts[http.StatusServiceUnavailable].Load())
		})
	}
}
