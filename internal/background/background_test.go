package background

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
)

// TestBackground runs parts that end, fail, hang, and spawn another part that hangs. The error of
// the part that fails must be reported. Wait must return although two parts hang, and log their
// names. After these have ended too, Wait must log nothing.
func TestBackground(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := New()
		errFailed := errors.New("failed")
		endHanging := make(chan struct{})
		hang := func(ctx context.Context) error {
			<-endHanging
			return ctx.Err()
		}
		b.Spawn(t.Context(), "ends", func(context.Context) error { return nil })
		b.Spawn(t.Context(), "fails", func(context.Context) error { return errFailed })
		b.Spawn(t.Context(), "hangs", hang)
		b.Spawn(t.Context(), "spawns", func(ctx context.Context) error {
			b.Spawn(ctx, "hangs too", hang)
			return nil
		})
		if err := <-b.Failed(); !errors.Is(err, errFailed) {
			t.Errorf("%v, want %v", err, errFailed)
		}
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		b.Wait(t.Context(), logger)
		if want := `parts="[hangs hangs too]"`; !strings.Contains(log.String(), want) {
			t.Errorf("the log has %s, want %s", &log, want)
		}

		log.Reset()
		close(endHanging)
		b.Wait(t.Context(), logger)
		if log.Len() > 0 {
			t.Errorf("after all have ended, the log has %s", &log)
		}
	})
}
