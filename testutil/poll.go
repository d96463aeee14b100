package testutil

import (
	"fmt"
	"testing"
	"time"
)

// PollUntil calls the done function repeatedly until it returns true. If the timeout expires
// first, PollUntil prints the given logs and fails the test. The condition argument describes
// what the test was waiting for, and appears in the failure message.
func PollUntil(tb testing.TB, timeout time.Duration, condition string, done func() bool, logs ...fmt.Stringer) {
	tb.Helper()
	start := time.Now()
	for {
		// Read the clock first, so that a stall of the test itself leaves one more attempt.
		expired := time.Since(start) > timeout
		if done() {
			return
		}
		if expired {
			for _, log := range logs {
				tb.Log(log)
			}
			tb.Fatalf("condition not met within %s: %s", timeout, condition)
		}
		// Poll less often as time passes, because many conditions cost a request or a process.
		time.Sleep(min(max(time.Since(start)/10, 10*time.Millisecond), 100*time.Millisecond))
	}
}
