// Package clocktest provides a fake clock for tests.
package clocktest

import (
	"strings"
	"sync"
	"time"
	"unsafe"
)

// A Clock is a fake clock that only moves when the test advances it. It is safe for
// concurrent use.
type Clock struct {
	mu  sync.Mutex
	now time.Time
}

// New returns a clock set to the given time.
func New(start time.Time) *Clock { return &Clock{now: start} }

// Now returns the clock's current time.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// Advance moves the clock forward by d.
func (c *Clock) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// StepWall moves the wall clock by d without moving the monotonic clock, as happens after
// an NTP step or a system suspend. The clock's initial time must have a monotonic reading.
// A time returned by time.Now has one, except inside a synctest bubble.
func (c *Clock) StepWall(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasMonotonic := strings.Contains(c.now.String(), " m=")
	if !hasMonotonic {
		panic("the clock has no monotonic reading")
	}
	// The time package cannot change only one of the two readings, so move both with Add
	// and then undo the change to the monotonic reading.
	c.now = c.now.Add(d)
	(*timeFields)(unsafe.Pointer(&c.now)).monotonic -= int64(d)
}

// timeFields mirrors the layout of a time.Time with a monotonic reading.
type timeFields struct {
	wall      uint64
	monotonic int64 // in nanoseconds
	location  *time.Location
}
