// Package clocktest has a clock that moves only when a test advances it.
package clocktest

import (
	"strings"
	"sync"
	"time"
	"unsafe"
)

// Clock is a clock that tests advance. It is safe for concurrent use.
type Clock struct {
	mu sync.Mutex
	at time.Time
}

// New returns a clock that shows the given time.
func New(at time.Time) *Clock { return &Clock{at: at} }

// Now returns the time that the clock shows.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at
}

// Advance moves the clock forward by d.
func (c *Clock) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = c.at.Add(d)
}

// StepWall sets the wall clock forward by d, or back if d is negative, while the monotonic clock goes on. This is
// what a machine's clock shows after NTP has set it, and after the machine has slept. The clock must have
// begun with a time that has a monotonic reading: that of time.Now outside of package synctest.
func (c *Clock) StepWall(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasMonotonic := strings.Contains(c.at.String(), " m=")
	if !hasMonotonic {
		panic("the clock has no monotonic reading")
	}
	// Add moves both readings, and package time has no function that moves only one.
	c.at = c.at.Add(d)
	(*timeFields)(unsafe.Pointer(&c.at)).monotonic -= int64(d)
}

// timeFields has the fields of a time.Time that has a monotonic reading.
type timeFields struct {
	wall      uint64
	monotonic int64 // in nanoseconds
	location  *time.Location
}
