package clocks_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/internal/clocks"
)

func TestPauseDetector(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var pauseNanos atomic.Int64 // total pause time, which advances the detector's clock but not Run's timers
		d := clocks.NewPauseDetector(func() time.Time { return time.Now().Add(time.Duration(pauseNanos.Load())) })
		resumes := 0
		d.OnResume = func() { resumes++ }
		go func() { _ = d.Run(t.Context()) }()

		check := func(when string, want bool) {
			t.Helper()
			synctest.Wait()
			if got := d.RecentlyResumed(); got != want {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}

		check("at the start", false)
		time.Sleep(time.Hour)
		check("after an hour without a request", false)
		pauseNanos.Add(int64(time.Second))
		check("after a 1s pause", false)
		pauseNanos.Add(int64(2 * time.Second))
		check("after a 2s pause", true)
		time.Sleep(4 * time.Second)
		check("4s later", true)
		time.Sleep(2 * time.Second)
		check("6s later", false)
		pauseNanos.Add(int64(time.Minute))
		time.Sleep(time.Second) // let Run detect this pause

		check("after a 1m pause", true)
		if resumes != 2 {
			t.Errorf("OnResume called %d times, want 2", resumes)
		}
	})
}
