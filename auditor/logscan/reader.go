package logscan

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/gzip"

	"signet/internal/humanize"
)

// A Parser parses l into value and returns the line's timestamp, or the zero time if the
// line has no timestamp. If keep is false, [Reader.More] skips the line, but [Reader.Span]
// still includes it.
//
// The value may share memory with the line, and both remain valid until the next call to More.
// A Parser is called concurrently, even for the lines of one file, and may be called twice for a
// long line.
type Parser[T any] func(l *Line, value *T) (at time.Time, keep bool)

// A Reader merges the parsed lines of several sorted files in chronological order. One
// goroutine per open file reads ahead, and further goroutines parse what it has read. A Reader is
// not safe for concurrent use.
type Reader[T any] struct {
	ctx    context.Context //nolint:containedctx // a Reader lives as long as one search
	cancel context.CancelFunc
	wg     sync.WaitGroup // tracks all goroutines except those that read pipes
	files  *Files
	parse  Parser[T]

	large, small *share[T]

	streams atomic.Int32  // number of files that have been started but not finished
	turn    chan struct{} // see [turn]

	queued []*file      // files not yet started, ordered by first record
	open   []*stream[T] // files being read
	last   *stream[T]   // source of the current item, or nil

	err           error
	bytesRead     atomic.Int64
	bytesReported int64 // value last passed to Source.Progress
	bytesTotal    int64
	span          Span
	lines         int // number of lines in finished files
	origins       map[string]bool
	busy          []Span // periods of activity in finished files
}

// A stream holds the state of a file that is being read. Each stream has a goroutine that
// sends chunks to the Reader.
type stream[T any] struct {
	// Owned by the goroutine until it has sent the last chunk.
	file       *file
	share      *share[T]
	in         *bufio.Reader
	lineNumber int // number of the last line read
	unwrapper  unwrapper
	line       Line    // last line read, without its text
	pending    backlog // unprocessed records from the last line read
	turn       turn
	streams    *atomic.Int32   // the Reader's
	err        error           // non-nil if there are no more lines
	origins    map[string]bool // origins of the file's records; see [Line.Origin]

	ready chan *chunk[T] // filled chunks, in the order of the file

	// Owned by the Reader.
	chunk   *chunk[T] // chunk most recently received
	rest    []item[T] // items in the chunk that follow the current item
	current *item[T]  // nil before the first item
	at      time.Time // most recent timestamp, up to and including the current item
	busy    []Span    // periods with at most MaxSilence between lines
}

// Read returns a Reader positioned at the start of the files.
func Read[T any](ctx context.Context, fs *Files, parse Parser[T]) *Reader[T] {
	r := &Reader[T]{files: fs, parse: parse, queued: fs.files, bytesTotal: fs.Size(), origins: map[string]bool{}}
	r.large, r.small = largeShare[T](), smallShare[T]()
	r.turn = make(chan struct{}, 1)
	r.ctx, r.cancel = context.WithCancel(ctx) //nolint:gosec // G118: Close calls it
	return r
}

// Close stops the Reader's goroutines and waits for them to exit. It does not wait for
// goroutines that are reading a pipe, because they may block indefinitely.
func (r *Reader[T]) Close() {
	r.cancel()
	r.wg.Wait()
}

func (r *Reader[T]) openNext() {
	f := r.queued[0]
	r.queued = r.queued[1:]
	if r.overlapping() >= maxOverlap && !f.isPart {
		r.err = fmt.Errorf("%s: more than %s files of %s overlap in time, or start with over 1 MiB of other lines; concatenate each day's files", f.name, humanize.Thousands(maxOverlap), r.files.format.Log)
		return
	}

	share := r.large
	if len(r.open) >= maxLargeShares {
		share = r.small
	}
	in, err := f.reader(share.bufferLen, &r.bytesRead, &r.files.format)
	if err != nil {
		r.err = fmt.Errorf("%s: %w", f.name, err)
		return
	}

	r.streams.Add(1)
	s := &stream[T]{
		file:      f,
		share:     share,
		in:        in,
		unwrapper: unwrapper{isRecord: r.files.format.IsRecord},
		pending:   backlog{dir: r.files.sorted.dir},
		turn:      turn{taken: r.turn, done: r.ctx.Done()},
		streams:   &r.streams,
		origins:   map[string]bool{},
		ready:     make(chan *chunk[T], share.maxReady),
	}
	if f.pipe != nil {
		go r.readAhead(s) // Close does not wait for this goroutine
	} else {
		r.wg.Go(func() { r.readAhead(s) })
	}

	if r.advance(s) {
		r.open = append(r.open, s)
	}
}

// overlapping counts the open files. It omits sorted parts, whose number an operator cannot choose.
func (r *Reader[T]) overlapping() (n int) {
	for _, s := range r.open {
		if !s.file.isPart {
			n++
		}
	}
	return n
}

// addOrigin adds a record's origin (see [Line.Origin]) to s.origins. The size of the set is
// limited, because a log shipper may store arbitrary data in a JSON member that normally
// names the origin.
func (s *stream[T]) addOrigin(origin string) {
	if origin != "" && len(s.origins) < maxOrigins {
		s.origins[origin] = true
	}
}

// MaxSuspectLines is the maximum number of damaged lines that a caller should buffer.
// Callers hold on to such lines until all files have been read, because only then can
// [Reader.HasRecordsFrom] indicate whether the lines came from a program that writes
// records.
const MaxSuspectLines = 100_000

// maxOrigins limits the number of origins that are tracked per file. It exceeds the number
// of containers and systemd units in any deployment.
const maxOrigins = 10_000

// Plausible reports whether a log line could have been written at the given time. A
// [Reader] ignores implausible timestamps and returns such lines in file order. Otherwise,
// one bad timestamp could delay the rest of the file or extend the period that the log
// appears to cover.
func Plausible(at time.Time) bool {
	const year2200 = 7_258_118_400
	return at.Unix() >= 0 && at.Unix() < year2200
}

// MaxSilence is the longest that a running replica goes without adding a line to the
// issuance records and to Vault's audit log. The bound holds because each replica signs a
// canary every 45 seconds.
const MaxSilence = time.Minute

// widenLast merges the given span into the last element of spans. If the two are more than
// MaxSilence apart, it appends the span instead.
func widenLast(spans []Span, next Span) []Span {
	if next.From.IsZero() {
		return spans
	}
	if len(spans) == 0 {
		return []Span{next}
	}
	last := &spans[len(spans)-1]
	if next.From.Sub(last.To) > MaxSilence || last.From.Sub(next.To) > MaxSilence {
		return append(spans, next)
	}
	last.Widen(next.From)
	last.Widen(next.To)
	return spans
}

// Silences returns the intervals longer than MaxSilence during which nothing was logged, in
// chronological order. Call it after all files have been read.
func (r *Reader[T]) Silences() (silences []Span) {
	slices.SortFunc(r.busy, func(a, b Span) int { return a.From.Compare(b.From) })
	var joined []Span
	for _, span := range r.busy {
		joined = widenLast(joined, span)
	}
	for i := 1; i < len(joined); i++ {
		silences = append(silences, Span{From: joined[i-1].To, To: joined[i].From})
	}
	return silences
}

// advance moves s to the next item that the Parser kept. It returns false at EOF. On error,
// it sets r.err and returns false.
func (r *Reader[T]) advance(s *stream[T]) bool {
	for {
		for len(s.rest) == 0 {
			if !r.nextChunk(s) {
				return false
			}
		}

		s.current = &s.rest[0]
		s.rest = s.rest[1:]
		if at := s.current.at; Plausible(at) {
			r.span.Widen(at)
			s.busy = widenLast(s.busy, Span{From: at, To: at})
			s.at = at
		}
		if s.current.kept {
			return true
		}
	}
}

// nextChunk recycles the current chunk and waits for the next one. It returns false at the
// end of the file or if r.ctx is done.
func (r *Reader[T]) nextChunk(s *stream[T]) bool {
	if s.chunk != nil {
		ended := s.chunk.isLast
		s.share.recycle(s.chunk)
		s.chunk = nil
		if ended {
			r.finish(s)
			return false
		}
	}

	select {
	case s.chunk = <-s.ready:
		s.chunk.parsing.Wait()
		s.rest = s.chunk.items
		r.reportProgress()
		return true
	case <-r.ctx.Done():
		r.err = r.ctx.Err()
		return false
	}
}

func (r *Reader[T]) reportProgress() {
	done := r.bytesRead.Load()
	if r.files.progress != nil && done != r.bytesReported {
		r.bytesReported = done
		r.files.progress(done, r.bytesTotal)
	}
}

func (r *Reader[T]) finish(s *stream[T]) {
	r.streams.Add(-1)
	if !s.file.isPart { // its lines are counted in the original file
		r.lines += s.lineNumber
	}
	maps.Copy(r.origins, s.origins)
	r.busy = append(r.busy, s.busy...)
	err := s.err
	var corrupt flate.CorruptInputError
	switch {
	case errors.Is(err, io.EOF):
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, gzip.ErrHeader), errors.Is(err, gzip.ErrChecksum), errors.As(err, &corrupt):
		r.err = &TruncatedError{Location: Location{File: s.file.name, Line: s.lineNumber}, Err: err}
	default:
		r.err = fmt.Errorf("%s: after line %d: %w", s.file.name, s.lineNumber, err)
	}
}

// More advances to the next item. It returns false at the end of the input or if an error
// occurs. After a [TruncatedError], More may be called again to read the remaining files.
func (r *Reader[T]) More() bool {
	r.err = nil
	if r.last != nil && !r.advance(r.last) {
		r.open = slices.DeleteFunc(r.open, func(s *stream[T]) bool { return s == r.last })
	}

	for r.err == nil {
		r.last = r.oldest()
		// If the next queued file's first record is not later than the item that is about
		// to be returned, open that file first. Otherwise, its first record would be
		// returned out of order.
		due := len(r.queued) > 0 && (r.last == nil || !r.queued[0].first.After(r.last.at))
		switch {
		case due:
			r.openNext()
		case r.last == nil:
			return false
		default:
			if r.err = r.restore(r.last.current); r.err == nil {
				return true
			}
		}
	}

	r.last = nil // the stream's current item has not been returned, so the next call must not skip it
	return false
}

func (r *Reader[T]) oldest() (oldest *stream[T]) {
	for _, s := range r.open {
		if oldest == nil || s.at.Before(oldest.at) {
			oldest = s
		}
	}
	return oldest
}

// Item returns the current item, which is valid until the next call to More.
func (r *Reader[T]) Item() *T { return &r.last.current.value }

// At returns the timestamp of the current item. If the item has no timestamp, it returns
// the preceding timestamp in the same file.
func (r *Reader[T]) At() time.Time { return r.last.at }

// Undated reports whether nothing in its file dates the current item.
func (r *Reader[T]) Undated() bool {
	return r.last != nil && r.last.at.IsZero() && r.last.file.first.IsZero()
}

// Span returns the period covered by the lines read so far, and the number of lines in the
// files that have been read to the end.
func (r *Reader[T]) Span() (span Span, lines int) { return r.span, r.lines }

// HasRecordsFrom reports whether any record came from the given origin (see [Line.Origin]).
// It returns true for an empty string, which means that the origin is unknown. Call it
// after all files have been read.
func (r *Reader[T]) HasRecordsFrom(origin string) bool { return origin == "" || r.origins[origin] }

// Err returns the error that stopped More, or nil at the end of the input.
func (r *Reader[T]) Err() error { return r.err }

// A Span is a time interval.
type Span struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Widen extends s to include the given time. It ignores the zero time.
func (s *Span) Widen(at time.Time) {
	if at.IsZero() {
		return
	}
	if s.From.IsZero() || at.Before(s.From) {
		s.From = at
	}
	if at.After(s.To) {
		s.To = at
	}
}

// A TruncatedError reports a truncated or corrupt gzip file. Its Location is that of the
// last line that was read.
type TruncatedError struct {
	Location
	Err error
}

func (e *TruncatedError) Error() string {
	return fmt.Sprintf("%s: after line %d: gzip file is truncated or corrupt: %v", e.File, e.Line, e.Err)
}

func (e *TruncatedError) Unwrap() error { return e.Err }
