package waiting_test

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

	"signet/internal/waiting"
	"signet/testutil/clocktest"
)

// TestPause: a pause of a second lasts a second, or until the context ends.
func TestPause(t *testing.T) {
	for name, c := range map[string]struct {
		timeout  time.Duration // of the context
		wantTook time.Duration
		wantFull bool // whether Pause must report that the whole pause is over
	}{
		"the context ends after the pause":  {timeout: time.Minute, wantTook: time.Second, wantFull: true},
		"the context ends during the pause": {timeout: time.Millisecond, wantTook: time.Millisecond, wantFull: false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			began := time.Now()
			full := waiting.Sleep(ctx, time.Second)
			if took := time.Since(began); full != c.wantFull || took != c.wantTook {
				t.Errorf("%s: %t after %v, want %t after %v", name, full, took, c.wantFull, c.wantTook)
			}
		})
	}
}

// TestPauseDuringSleep: the machine sleeps during a pause of an hour. In the sleep the timers stand still, and
// the wall clock does not. The pause ends within a second after the sleep, if the hour has passed by then.
func TestPauseDuringSleep(t *testing.T) {
	for _, c := range []struct{ sleep, wantTook time.Duration }{
		{sleep: 2 * time.Hour, wantTook: time.Second},
		{sleep: 20 * time.Minute, wantTook: 40 * time.Minute},
		{sleep: -time.Hour, wantTook: time.Hour}, // the wall clock is set back
	} {
		clock := clocktest.New(time.Now())
		before := clock.Now()
		clock.StepWall(c.sleep)
		after := clock.Now()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			now := func() time.Time {
				passed := time.Since(began)
				if passed == 0 { // the machine falls asleep only after the pause has begun
					return before
				}
				return after.Add(passed)
			}
			if !waiting.PauseBy(t.Context(), time.Hour, now) {
				t.Error("the pause was ended early")
			}
			if took := time.Since(began); took != c.wantTook {
				t.Errorf("a sleep of %v: the pause took %v, want %v", c.sleep, took, c.wantTook)
			}
		})
	}
}

// TestJitter: an interval gets shorter by a fifth at most, and never longer.
func TestJitter(t *testing.T) {
	t.Parallel()
	for _, interval := range []time.Duration{0, 1, 4, time.Second, 720 * time.Hour} {
		for range 100 {
			if got := waiting.Jitter(interval); got > interval || got < interval-interval/5 {
				t.Fatalf("%v became %v, want between %v and %v", interval, got, interval-interval/5, interval)
			}
		}
	}
}

// TestOutage: an outage gives two lines in the log, however long it lasts, and one more line for each
// new cause. An attempt that fails because the process ends is not logged.
func TestOutage(t *testing.T) {
	t.Parallel()
	ended, end := context.WithCancel(t.Context())
	end()
	for name, test := range map[string]struct {
		severe bool
		causes []string // of the attempts, "" for a success
		want   []string
	}{
		"one cause":  {causes: []string{"", "away", "away", "", ""}, want: []string{`level=WARN msg="it begins" error=away`, `level=INFO msg="it ends"`}},
		"severe":     {severe: true, causes: []string{"away", "away"}, want: []string{`level=ERROR msg="it begins" error=away`}},
		"two causes": {causes: []string{"away", "refused", "refused"}, want: []string{`level=WARN msg="it begins" error=away`, `level=WARN msg="it begins" error=refused`}},
	} {
		var text bytes.Buffer
		log := slog.New(slog.NewTextHandler(&text, nil))
		outage := waiting.Outage{FailureMessage: "it begins", RecoveryMessage: "it ends", Severe: test.severe}
		for _, cause := range test.causes {
			var err error
			if cause != "" {
				err = errors.New(cause)
			}
			outage.LogCause(log, err, cause)
			// LogChange must log nothing, because its context has ended.
			outage.LogChange(ended, log, errors.New("the process ends"))
		}
		var got []string
		for line := range strings.Lines(text.String()) {
			_, line, _ = strings.Cut(line, " ") // after the time
			got = append(got, strings.TrimSpace(line))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: logged\n%s\nwant\n%s", name, strings.Join(got, "\n"), strings.Join(test.want, "\n"))
		}
	}
}

// TestWork: a caller whose context has ended gets no result. Others still get it, as often as they
// ask.
func TestWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := errors.New("failed")
		work := waiting.Start(func() (int, error) {
			time.Sleep(time.Second)
			return 7, failed
		})
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if got, err := work.Wait(canceled); got != 0 || !errors.Is(err, context.Canceled) {
			t.Errorf("canceled: %d, %v, want 0, %v", got, err, context.Canceled)
		}
		if work.IsDone() {
			t.Error("the work is done before its function has returned")
		}
		for range 2 {
			if got, err := work.Wait(t.Context()); got != 7 || !errors.Is(err, failed) {
				t.Errorf("got %d, %v, want 7, %v", got, err, failed)
			}
		}
		if !work.IsDone() {
			t.Error("the work has a result, and is not done")
		}
	})
}
