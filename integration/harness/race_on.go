//go:build race

package harness

import "os"

// raceEnabled reports whether this test binary was built with the race detector. If so,
// runs with SIGNET_TEST_STRICT or SIGNET_SOAK also build the signet binary with the race
// detector, because the code under test runs in that binary.
const raceEnabled = true

// init disables the race detector's one-second sleep at exit, because some tests start a
// hundred processes.
// https://go.dev/doc/articles/race_detector#Options
func init() {
	if os.Getenv("GORACE") == "" {
		_ = os.Setenv("GORACE", "atexit_sleep_ms=0")
	}
}
