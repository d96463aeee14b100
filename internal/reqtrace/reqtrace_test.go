package reqtrace_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"signet/internal/reqtrace"
	_ "signet/testutil/testenv"
)

func TestCanceledEarly(t *testing.T) {
	t.Parallel()
	canceled := fmt.Errorf("signing: %w", context.Canceled)

	for name, c := range map[string]struct {
		err       error
		waited    time.Duration
		connected bool
		want      bool
	}{
		"immediately":                {err: canceled, want: true},
		"just before it became slow": {err: canceled, waited: 99 * time.Millisecond, want: true},
		"after a long wait":          {err: canceled, waited: 100 * time.Millisecond},
		"not by the caller":          {err: canceled, connected: true},
		"another failure":            {err: errors.New("connection refused")},
		"a timeout":                  {err: context.DeadlineExceeded},
		"no failure":                 {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if !c.connected {
					cancel()
				}
				if got := reqtrace.New(ctx, time.Now().Add(-c.waited)).CanceledEarly(c.err); got != c.want {
					t.Errorf("got %v, want %v", got, c.want)
				}
			})
		})
	}

	if reqtrace.From(t.Context()).CanceledEarly(canceled) {
		t.Error("got true outside a request")
	}
}

func TestWaitsGoToNearestTrace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		trace := reqtrace.New(t.Context(), now)
		for _, ctx := range []context.Context{trace, context.WithoutCancel(trace), reqtrace.New(trace, now), t.Context()} {
			reqtrace.From(ctx).AddSignWait(now.Add(-time.Second))
			reqtrace.From(ctx).AddRedisWait(now.Add(-time.Minute))
		}
		if sign, redis := trace.Waits(); sign != 2*time.Second || redis != 2*time.Minute {
			t.Errorf("got %v and %v, want 2s and 2m", sign, redis)
		}
	})
}
