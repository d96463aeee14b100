package clocks

import (
	"context"
	"sync"
	"time"

	"signet/internal/waiting"
)

// PauseDetector knows whether this process has just woken from a standstill, such as that of a paused container or of a
// virtual machine that was moved. It then finds the requests of that time in its sockets. Most of their callers have
// given up, and have repeated them at another replica. So no conclusion that does harm may be drawn from them.
type PauseDetector struct {
	// OnResume is called at the end of each standstill, and must not call RecentlyResumed. nil disables the callback.
	OnResume func()

	now func() time.Time

	mu       sync.Mutex
	lastSeen time.Time // when the process is known to have run last
	end      time.Time // of the last standstill; zero = there was none
}

const (
	shortestStandstill = 2 * time.Second
	// afterStandstill is longer than it takes to answer the requests that have waited.
	afterStandstill = 5 * time.Second
)

// NewPauseDetector returns a Standstill, whose Run must be called. now must be monotonic as time.Now is.
func NewPauseDetector(now func() time.Time) *PauseDetector { return &PauseDetector{now: now} }

// Run notices standstills until ctx ends, and returns nil.
func (s *PauseDetector) Run(ctx context.Context) error {
	for {
		s.RecentlyResumed()
		if !waiting.Sleep(ctx, shortestStandstill/4) {
			return nil
		}
	}
}

// RecentlyResumed reports whether a standstill of two seconds or more has ended within the last five. If the wall clock was
// set forward, that counts as a standstill too.
func (s *PauseDetector) RecentlyResumed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	// A request may come before Run has noticed the standstill.
	if !s.lastSeen.IsZero() && waiting.Elapsed(s.lastSeen, now) >= shortestStandstill {
		s.end = now
		if s.OnResume != nil {
			s.OnResume()
		}
	}
	s.lastSeen = now
	return waiting.Elapsed(s.end, now) < afterStandstill
}
