package background

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
)

// TestGroup checks that a failing task's error is reported. Wait must give up on hung tasks
// and log their names, even if another task spawned them.
func TestGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := New()
		errFailed := errors.New("failed")
		release := make(chan struct{})
		hang := func(ctx context.Context) error {
			<-release
			return ctx.Err()
		}
		g.Spawn(t.Context(), "succeeds", func(context.Context) error { return nil })
		g.Spawn(t.Context(), "fails", func(context.Context) error { return errFailed })
		g.Spawn(t.Context(), "hangs", hang)
		g.Spawn(t.Context(), "spawns", func(ctx context.Context) error {
			g.Spawn(ctx, "nested", hang)
			return nil
		})
		if err := <-g.Failed(); !errors.Is(err, errFailed) {
			t.Errorf("got %v, want %v", err, errFailed)
		}
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		g.Wait(t.Context(), logger)
		if want := `parts="[hangs nested]"`; !strings.Contains(log.String(), want) {
			t.Errorf("got log %s, want %s", &log, want)
		}

		log.Reset()
		close(release)
		g.Wait(t.Context(), logger)
		if log.Len() > 0 {
			t.Errorf("unexpected log output after all tasks returned: %s", &log)
		}
	})
}
