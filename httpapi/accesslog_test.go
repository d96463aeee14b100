package httpapi

import (
	"log/slog"
	"testing"
	"time"
)

// During an outage, callers cause request lines at warning level too.
func TestIsAccessLogAtEveryLevel(t *testing.T) {
	t.Parallel()
	for _, level := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		for message, want := range map[string]bool{"request": true, "ready": false} {
			if got := IsAccessLog(slog.NewRecord(time.Time{}, level, message, 0)); got != want {
				t.Errorf("%s %q: got %t, want %t", level, message, got, want)
			}
		}
	}
}
