package clocks_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/internal/clocks"
)

func TestStandstill(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var stoodStill atomic.Int64 // a Duration; Run's timers stand still too
		s := clocks.NewPauseDetector(func() time.Time { return time.Now().Add(time.Duration(stoodStill.Load())) })
		wakes := 0
		s.OnResume = func() { wakes++ }
		go func() { _ = s.Run(t.Context()) }()
		check := func(when string, want bool) {
			t.Helper()
			synctest.Wait()
			if got := s.RecentlyResumed(); got != want {
				t.Errorf("%s: %v, want %v", when, got, want)
			}
		}
		check("at the start", false)
		time.Sleep(time.Hour)
		check("after an hour without a request", false)
		stoodStill.Add(int64(time.Second))
		check("after a second", false)
		stoodStill.Add(int64(2 * time.Second))
		check("after two seconds", true)
		time.Sleep(4 * time.Second)
		check("4 s later", true)
		time.Sleep(2 * time.Second)
		check("6 s later", false)
		stoodStill.Add(int64(time.Minute))
		time.Sleep(time.Second) // Run notices this one
		check("after a minute", true)
		if wakes != 2 {
			t.Errorf("OnWake was called %d times, want 2", wakes)
		}
	})
}
