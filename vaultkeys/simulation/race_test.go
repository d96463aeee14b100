//go:build race

package simulation

// raceDetector reports whether the race detector is enabled.
const raceDetector = true
