// Package polltest waits in tests until a condition holds. That is faster and safer than a sleep
// of fixed length.
package polltest

import (
	"fmt"
	"testing"
	"time"
)

// Until waits until holds returns true. If that takes longer than within, Until prints the given logs and
// ends the test with the message "not within 5s: CONDITION".
func Until(tb testing.TB, within time.Duration, condition string, holds func() bool, logs ...fmt.Stringer) {
	tb.Helper()
	deadline := time.Now().Add(within)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		if time.Now().After(deadline) {
			for _, log := range logs {
				tb.Log(log)
			}
			tb.Fatalf("not within %s: %s", within, condition)
		}
		<-tick.C
	}
}
