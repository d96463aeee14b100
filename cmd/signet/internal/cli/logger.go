package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"

	"signet/internal/logsafe"
)

// NewLogger returns a logger for an interactive command. Records at or above the given
// level are printed in the same style as the command's other notes and warnings, as in
// "warning: MESSAGE (KEY=VALUE)". Secrets are masked and control characters are removed.
func NewLogger(out io.Writer, level slog.Level) *slog.Logger {
	output := &noteOutput{out: out}
	dropBuiltinAttrs := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.LevelKey || a.Key == slog.MessageKey || a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(noteHandler{slog.NewTextHandler(&output.fields, &slog.HandlerOptions{Level: level, ReplaceAttr: dropBuiltinAttrs}), output})
}

// A noteOutput holds the state shared by a logger and all loggers derived from it.
type noteOutput struct {
	mu     sync.Mutex
	fields bytes.Buffer // fields of the record being printed
	out    io.Writer
}

type noteHandler struct {
	slog.Handler // writes to output.fields

	output *noteOutput
}

// Handle implements [slog.Handler].
func (h noteHandler) Handle(ctx context.Context, r slog.Record) error {
	h.output.mu.Lock()
	defer h.output.mu.Unlock()
	h.output.fields.Reset()
	if err := h.Handler.Handle(ctx, r); err != nil {
		return err
	}
	label, line := LabelNote, r.Message
	if r.Level >= slog.LevelWarn {
		label = LabelWarning
	}
	if fields := strings.TrimSpace(h.output.fields.String()); fields != "" {
		line += " (" + fields + ")"
	}

	t := terminalOf(h.output.out)
	for a := range r.Attrs {
		if a.Key == "public_key" { // data, whose PEM header has spaces
			t = terminal{}
		}
	}
	_, err := fmt.Fprintln(h.output.out, t.message(label, Sanitize(logsafe.Text(line))))
	return err
}

// WithAttrs implements [slog.Handler].
func (h noteHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return noteHandler{h.Handler.WithAttrs(attrs), h.output}
}

// WithGroup implements [slog.Handler].
func (h noteHandler) WithGroup(name string) slog.Handler {
	return noteHandler{h.Handler.WithGroup(name), h.output}
}
