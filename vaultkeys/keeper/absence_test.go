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

// TestWarnWithout has a keeper that never starts, one that starts after 50 seconds, and a Redis that fails. Only the
// first must lead to a warning, after a minute.
func TestWarnWithout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		for name, c := range map[string]struct {
			seen  func(ctx context.Context) (bool, error)
			warns bool
		}{
			"no keeper":        {seen: func(context.Context) (bool, error) { return false, nil }, warns: true},
			"a late keeper":    {seen: func(context.Context) (bool, error) { return time.Since(began) >= 50*time.Second, nil }},
			"Redis is failing": {seen: func(context.Context) (bool, error) { return false, errors.New("away") }},
		} {
			began = time.Now()
			var log strings.Builder
			if err := keeper.WarnIfAbsent(t.Context(), c.seen, slog.New(slog.NewTextHandler(&log, nil))); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if warns := strings.Contains(log.String(), "nobody keeps the key rings"); warns != c.warns {
				t.Errorf("%s: it warns: %v, want %v", name, warns, c.warns)
			}
			if took := time.Since(began); c.warns && took != time.Minute {
				t.Errorf("%s: the warning came after %v", name, took)
			}
		}
	})
}
