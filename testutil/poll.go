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
	deadline := time.Now().Add(timeout)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		// Read the clock first, so that a stall of the test itself leaves one more attempt.
		expired := time.Now().After(deadline)
		if done() {
			return
		}
		if expired {
			for _, log := range logs {
				tb.Log(log)
			}
			tb.Fatalf("condition not met within %s: %s", timeout, condition)
		}
		<-tick.C
	}
}
