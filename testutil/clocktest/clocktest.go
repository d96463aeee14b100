// Package clocktest provides a fake clock for tests.
package clocktest

import (
	"strings"
	"sync"
	"time"
	"unsafe"
)

// A Clock moves only when told to. It is safe for concurrent use.
type Clock struct {
	mu sync.Mutex
	at time.Time
}

// New returns a clock set to at.
func New(at time.Time) *Clock { return &Clock{at: at} }

// Now returns the clock's current time.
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

// StepWall moves the wall clock by d without moving the monotonic clock, as happens after
// an NTP step or a suspend. The clock's initial time must have a monotonic reading, such
// as from time.Now outside a synctest bubble.
func (c *Clock) StepWall(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasMonotonic := strings.Contains(c.at.String(), " m=")
	if !hasMonotonic {
		panic("the clock has no monotonic reading")
	}
	// Add moves both readings, and package time has no way to move just one.
	c.at = c.at.Add(d)
	(*timeFields)(unsafe.Pointer(&c.at)).monotonic -= int64(d)
}

// timeFields mirrors the layout of a time.Time with a monotonic reading.
type timeFields struct {
	wall      uint64
	monotonic int64 // in nanoseconds
	location  *time.Location
}
