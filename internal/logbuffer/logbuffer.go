// Package logbuffer collects lines of a log and writes several at once. Writing each line alone
// would cost a system call for each request, one after the other under a lock. With many requests
// that is a tenth of the cost of a token.
package logbuffer

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"signet/internal/logsafe"
)

// Writer collects the lines that are written to it, and writes them together to another writer. It
// is safe for concurrent use.
type Writer struct {
	to      io.Writer
	maxWait time.Duration

	mu    sync.Mutex
	lines []byte      // held back
	timer *time.Timer // flushes when the first of them has waited for maxWait
}

// maxHeld is the number of bytes at which lines are written without waiting any longer.
const maxHeld = 32 << 10

// New returns a Writer that holds each line back for at most maxWait. Lines that were passed in
// one call of Write always stay together.
func New(to io.Writer, maxWait time.Duration) *Writer {
	const longLine = 4 << 10 // room for the line that exceeds maxHeld
	w := &Writer{to: to, maxWait: maxWait, lines: make([]byte, 0, maxHeld+longLine)}
	w.timer = time.AfterFunc(maxWait, w.Flush)
	w.timer.Stop() // Write starts it
	return w
}

// Write adds a line to those that are held back. It never returns an error: the lines are written
// later, and a caller that logs could not do anything about a failure.
func (w *Writer) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.lines) == 0 {
		w.timer.Reset(w.maxWait)
	}
	w.lines = append(w.lines, line...)
	if len(w.lines) >= maxHeld {
		w.flush()
	}
	return len(line), nil
}

// Flush writes all lines that are held back.
func (w *Writer) Flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flush()
}

// flush is Flush for a caller that holds the lock.
func (w *Writer) flush() {
	if len(w.lines) == 0 {
		return
	}
	_, _ = w.to.Write(w.lines) // see Write
	w.lines = w.lines[:0]
}

// handler is a slog.Handler that writes to a Writer, and flushes it after important records.
type handler struct {
	slog.Handler

	writer  *Writer
	canWait func(*slog.Record) bool
}

// JSON returns a handler that writes records from a level on as JSON lines. canWait reports
// whether a record may be held back. Any other record is written at once, with all lines before
// it: the process may end right after it.
func JSON(w *Writer, level slog.Leveler, canWait func(*slog.Record) bool) slog.Handler {
	return &handler{Handler: slog.NewJSONHandler(sanitizer{w}, &slog.HandlerOptions{Level: level}), writer: w, canWait: canWait}
}

// A sanitizer passes each log line through [logsafe.JSON].
type sanitizer struct{ w *Writer }

func (s sanitizer) Write(line []byte) (int, error) {
	_, err := s.w.Write(logsafe.JSON(line))
	return len(line), err
}

// Handle writes a record, and flushes the Writer unless the record can wait.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	err := h.Handler.Handle(ctx, r)
	if !h.canWait(&r) {
		h.writer.Flush()
	}
	return err //nolint:wrapcheck // it is a slog.Handler
}

// WithAttrs returns a handler that adds attributes, and flushes as h does.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{Handler: h.Handler.WithAttrs(attrs), writer: h.writer, canWait: h.canWait}
}

// WithGroup returns a handler that adds a group, and flushes as h does.
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{Handler: h.Handler.WithGroup(name), writer: h.writer, canWait: h.canWait}
}
