package keeper_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/vaultkeys/keeper"
)

// WarnIfAbsent warns only after a full minute without a keeper. It does not warn if a
// keeper starts 50 seconds late or if Redis requests fail.
func TestWarnIfAbsent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()

		for name, c := range map[string]struct {
			leaseHeld func(ctx context.Context) (bool, error)
			warns     bool
		}{
			"no keeper":          {leaseHeld: func(context.Context) (bool, error) { return false, nil }, warns: true},
			"keeper starts late": {leaseHeld: func(context.Context) (bool, error) { return time.Since(start) >= 50*time.Second, nil }},
			"Redis is failing":   {leaseHeld: func(context.Context) (bool, error) { return false, errors.New("unavailable") }},
		} {
			start = time.Now()
			var log strings.Builder
			if err := keeper.WarnIfAbsent(t.Context(), c.leaseHeld, slog.New(slog.NewTextHandler(&log, nil))); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if warns := strings.Contains(log.String(), "no keeper is running"); warns != c.warns {
				t.Errorf("%s: warned = %v, want %v", name, warns, c.warns)
			}
			if took := time.Since(start); c.warns && took != time.Minute {
				t.Errorf("%s: warned after %v, want 1m", name, took)
			}
		}
	})
}
