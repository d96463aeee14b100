//go:build race

package integration

import "os"

// raceEnabled reports whether this test binary was built with the race detector. Strict and
// soak runs then build Signet with it too, because that is where the tested code runs.
const raceEnabled = true

// init disables the race detector's one-second sleep at exit, because some tests start a
// hundred processes.
// https://go.dev/doc/articles/race_detector#Options
func init() {
	if os.Getenv("GORACE") == "" {
		_ = os.Setenv("GORACE", "atexit_sleep_ms=0")
	}
}
