package wait_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/internal/wait"
	"signet/testutil/clocktest"
)

func TestSleep(t *testing.T) {
	for name, c := range map[string]struct {
		timeout       time.Duration // context timeout
		wantElapsed   time.Duration
		wantCompleted bool // Sleep's result
	}{
		"completed": {timeout: time.Minute, wantElapsed: time.Second, wantCompleted: true},
		"canceled":  {timeout: time.Millisecond, wantElapsed: time.Millisecond, wantCompleted: false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			start := time.Now()
			completed := wait.Sleep(ctx, time.Second)
			if took := time.Since(start); completed != c.wantCompleted || took != c.wantElapsed {
				t.Errorf("%s: got %t after %v, want %t after %v", name, completed, took, c.wantCompleted, c.wantElapsed)
			}
		})
	}
}

// While the machine is suspended, timers stop but the wall clock advances. The time spent
// suspended must count toward the sleep.
func TestSleepAcrossSuspend(t *testing.T) {
	for _, c := range []struct{ suspend, wantElapsed time.Duration }{
		{suspend: 2 * time.Hour, wantElapsed: time.Second},
		{suspend: 20 * time.Minute, wantElapsed: 40 * time.Minute},
		{suspend: -time.Hour, wantElapsed: time.Hour}, // the wall clock is set back
	} {
		clock := clocktest.New(time.Now())
		before := clock.Now()
		clock.StepWall(c.suspend)
		after := clock.Now()

		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			now := func() time.Time {
				elapsed := time.Since(start)
				if elapsed == 0 { // suspend only after Sleep has started
					return before
				}
				return after.Add(elapsed)
			}

			if !wait.SleepWithClock(t.Context(), time.Hour, now) {
				t.Error("Sleep returned false")
			}
			if took := time.Since(start); took != c.wantElapsed {
				t.Errorf("suspended for %v: Sleep took %v, want %v", c.suspend, took, c.wantElapsed)
			}
		})
	}
}

func TestJitter(t *testing.T) {
	t.Parallel()
	for _, interval := range []time.Duration{0, 1, 4, time.Second, 720 * time.Hour} {
		for range 100 {
			if got := wait.Jitter(interval); got > interval || got < interval-interval/5 {
				t.Fatalf("Jitter(%v) = %v, want between %v and %v", interval, got, interval-interval/5, interval)
			}
		}
	}
}

// An Outage logs the first failure, each change of cause and the recovery. It does not log
// failures that occur during shutdown.
func TestOutage(t *testing.T) {
	t.Parallel()
	canceled, cancel := context.WithCancel(t.Context())
	cancel()

	for name, test := range map[string]struct {
		severe bool
		causes []string // one per attempt; empty for a success
		want   []string
	}{
		"one cause":  {causes: []string{"", "timeout", "timeout", "", ""}, want: []string{`level=WARN msg=failing error=timeout`, `level=INFO msg=recovered`}},
		"severe":     {severe: true, causes: []string{"timeout", "timeout"}, want: []string{`level=ERROR msg=failing error=timeout`}},
		"two causes": {causes: []string{"timeout", "refused", "refused"}, want: []string{`level=WARN msg=failing error=timeout`, `level=WARN msg=failing error=refused`}},
	} {
		var text bytes.Buffer
		log := slog.New(slog.NewTextHandler(&text, nil))
		outage := wait.Outage{FailureMessage: "failing", RecoveryMessage: "recovered", Severe: test.severe}

		for _, cause := range test.causes {
			var err error
			if cause != "" {
				err = errors.New(cause)
			}
			outage.LogCause(log, err, cause)
			// LogChange ignores attempts whose context is done.
			outage.LogChange(canceled, log, errors.New("shutting down"))
		}

		var got []string
		for line := range strings.Lines(text.String()) {
			_, line, _ = strings.Cut(line, " ") // drop the timestamp
			got = append(got, strings.TrimSpace(line))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: logged\n%s\nwant\n%s", name, strings.Join(got, "\n"), strings.Join(test.want, "\n"))
		}
	}
}

// Canceling one waiter does not affect the others, and the result can be read repeatedly.
func TestFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errFailed := errors.New("failed")
		future := wait.Start(func() (int, error) {
			time.Sleep(time.Second)
			return 7, errFailed
		})
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if got, err := future.Wait(canceled); got != 0 || !errors.Is(err, context.Canceled) {
			t.Errorf("canceled: got %d, %v, want 0, %v", got, err, context.Canceled)
		}
		if future.IsDone() {
			t.Error("IsDone = true before the function returned")
		}
		for range 2 {
			if got, err := future.Wait(t.Context()); got != 7 || !errors.Is(err, errFailed) {
				t.Errorf("got %d, %v, want 7, %v", got, err, errFailed)
			}
		}
		if !future.IsDone() {
			t.Error("IsDone = false after Wait returned the result")
		}
	})
}
