package logscan_test

import (
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/testutil/expect"
)

// Stored results hold a hash of this encoding.
func TestFacts(t *testing.T) {
	t.Parallel()
	at := time.Unix(60, 5).In(time.FixedZone("", 3600))

	expect.Equal(t, "facts", logscan.Facts("gap", "a b", 2, true, at), `gap "a b" "2" "true" "60"`)
}
