package cli

import (
	"log/slog"
	"strings"
	"testing"
)

func TestLoggerPrintsSanitizedNotes(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	logger := NewLogger(&out, slog.LevelInfo)
	logger.Debug("hidden")
	logger.Info("plain")
	logger.With("ring", "es").WithGroup("old").Warn("update failed", "version", 2)
	logger.Error("red \x1b[31m\u202e", "value", "sgc_"+strings.Repeat("a", 43), "line", "a\nb")
	const want = `note: plain
warning: update failed (ring=es old.version=2)
warning: red ?[31m\u202e (value=sgc_... line="a\nb")
`
	if got := out.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestLoggerWrapsAllButPublicKeys(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	logger := NewLogger(messageOutput{Writer: &out, terminal: terminal{width: 20}}, slog.LevelInfo)

	logger.Warn("update failed", "version", 2)
	logger.Info("removing version", "public_key", "-----BEGIN PUBLIC KEY-----")

	const want = `warning: update
  failed (version=2)
note: removing version (public_key="-----BEGIN PUBLIC KEY-----")
`
	if got := out.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
