package auditing_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil/filetest"
)

// statusCounter asks a replica for tokens, and counts the answers by their HTTP status.
type statusCounter struct {
	stack  *integration.Stack
	counts [600]atomic.Int64 // the number of answers, by status
}

// ask asks for one token, and returns the status of the answer; 0 if there is no answer.
func (c *statusCounter) ask(t *testing.T) (status int) {
	reply, err := c.stack.Signet(0).TryPost("/oauth2/token", c.stack.Demo, url.Values{"grant_type": {"client_credentials"}})
	if err != nil {
		t.Error(err)
		return 0
	}
	c.counts[reply.Status].Add(1)
	return reply.Status
}

// askUntilRefused has 16 callers ask for tokens until one of them gets the status 503.
func (c *statusCounter) askUntilRefused(t *testing.T) {
	var callers sync.WaitGroup
	var refused atomic.Bool
	for range 16 {
		callers.Go(func() {
			for !refused.Load() {
				if c.ask(t) == http.StatusServiceUnavailable {
					refused.Store(true)
				}
			}
		})
	}
	callers.Wait()
}

// TestDiskFull has a replica issue tokens until the disk for its records is full. Then the replica
// must answer requests with the status 503, and must issue no token without a record. When the disk
// has room again, the replica must issue tokens again without a restart. Its records must still
// agree with Vault's log.
func TestDiskFull(t *testing.T) {
	integration.OnlyOn(t, integration.Process, integration.Docker) // an external Vault's audit log cannot be read
	for _, fsync := range []string{"everysec", "always"} {
		t.Run(fsync, func(t *testing.T) {
			dir := smallDisk(t, "512k")
			ballast := filepath.Join(dir, "ballast") // takes half of the disk, and is removed to make room again
			filetest.Write(t, ballast, make([]byte, 256<<10))
			stack := integration.New(t, &integration.Options{Audit: true, Records: dir, Fsync: fsync, Times: &times, LogLevel: "error"})
			statuses := &statusCounter{stack: stack}

			statuses.askUntilRefused(t)
			for range 20 {
				if status := statuses.ask(t); status != http.StatusServiceUnavailable {
					t.Errorf("status %d with a full disk", status)
				}
			}
			if err := os.Remove(ballast); err != nil {
				t.Fatal(err)
			}
			integration.Eventually(t, 10*time.Second, "the replica recovers by itself", func() bool { return statuses.ask(t) == http.StatusOK })

			// Every answer must be a token or a 503.
			for status := range statuses.counts {
				n := statuses.counts[status].Load()
				if n > 0 && status != http.StatusOK && status != http.StatusServiceUnavailable {
					t.Errorf("%d answers of status %d", n, status)
				}
			}

			// The records must agree with Vault's log, and must have every token.
			stack.Signet(0).Stop(t)
			newAuditor(t, stack).wantClean(t, "after a full disk")
			recorded := map[string]bool{} // by jti
			for _, r := range readRecords(t, stack.Records(0)) {
				if r.Event == "token" {
					recorded[r.JTI] = true
				}
			}
			handedOut := statuses.counts[http.StatusOK].Load()
			if int64(len(recorded)) < handedOut {
				t.Errorf("%d tokens were handed out, %d are recorded", handedOut, len(recorded))
			}
			t.Logf("%d tokens, %d answers of 503", handedOut, statuses.counts[http.StatusServiceUnavailable].Load())
		})
	}
}
