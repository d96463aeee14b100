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
)

// Parser parses a line into value. It returns when the line was written; zero if the line does not say. If keep is false,
// [Reader.More] passes over the line, and only [Reader.Span] includes it.
//
// value may still have the content of an earlier line, so the Parser must set all of it. It may contain slices of the
// line: both are valid until the next call of More. Several goroutines call a Parser at the same time, each for another
// file.
type Parser[T any] func(l *Line, value *T) (at time.Time, keep bool)

// Reader returns the parsed lines of several files in the order of their times. Each file is in that order, so the next
// line is always the oldest of the files' next lines. A Reader is not safe for concurrent use. It runs a goroutine for
// each open file, which reads and parses ahead.
type Reader[T any] struct {
	ctx     context.Context //nolint:containedctx // a Reader lives as long as one search
	cancel  context.CancelFunc
	running sync.WaitGroup // of all files but pipes
	files   *Files
	parse   Parser[T]

	waiting []*file      // not being read yet, in the order of their first records
	open    []*stream[T] // being read
	last    *stream[T]   // with the current item; nil = there is none

	err      error
	done     atomic.Int64 // bytes that were read
	reported int64        // done at the last call of Source.Progress
	span     Span
	lines    int // in the files that have ended
	origins  map[string]bool
	busy     []Span // of the files that have ended
}

// stream is a file that is being read. Its goroutine sends the items in chunks, because sending each alone would take
// longer than reading it.
type stream[T any] struct {
	// The file's goroutine uses these, and the Reader only after the last item:
	file      *file
	in        *bufio.Reader
	number    int // of the line that was read last
	unwrapper unwrapper
	line      Line            // the line that was read last
	more      [][]byte        // its further records
	err       error           // why the file ends behind line; nil = it does not end there
	origins   map[string]bool // of records; see [Line.Origin]
	busy      []Span          // the times in which no line is more than MaxSilent from the next

	ready chan []item[T] // read by the goroutine
	free  chan []item[T] // the Reader has finished with them, and their memory is used again

	// The Reader uses these:
	chunk   []item[T] // was taken from ready last
	rest    []item[T] // of chunk, behind current
	current *item[T]  // for More, or the one that More went to; nil before the first one
	at      time.Time // of current, or of the last item before it that had a time
}

// item stands for a line that the Parser keeps, and for the lines before it that the Parser did not keep. If the Parser
// keeps none of maxPassed lines, an item stands for these lines alone, so that the Reader can report its progress
// meanwhile.
type item[T any] struct {
	line   []byte
	value  T
	kept   bool // false = the item has no value
	at     time.Time
	span   Span
	isLast bool // of the file
}

const (
	chunkLen  = 32
	maxPassed = 1024
)

// Read returns a Reader that begins at the beginning of all files.
func Read[T any](ctx context.Context, fs *Files, parse Parser[T]) *Reader[T] {
	r := &Reader[T]{files: fs, parse: parse, waiting: fs.all, origins: map[string]bool{}}
	r.ctx, r.cancel = context.WithCancel(ctx) //nolint:gosec // G118: Close calls it
	return r
}

// Close waits until the goroutines of the files have ended. It does not wait for a pipe, because the program at its other
// end may write nothing for a long time.
func (r *Reader[T]) Close() {
	r.cancel()
	r.running.Wait()
}

func (r *Reader[T]) openNext() {
	f := r.waiting[0]
	r.waiting = r.waiting[1:]
	in, err := f.reader(bufferLen, &r.done, &r.files.format)
	if err != nil {
		r.err = fmt.Errorf("%s: %w", f.name, err)
		return
	}
	// A file has at most three chunks: the goroutine fills one, one is ready, and the Reader has one.
	s := &stream[T]{
		file: f, in: in, unwrapper: unwrapper{isRecord: r.files.format.IsRecord}, origins: map[string]bool{},
		ready: make(chan []item[T], 1), free: make(chan []item[T], 3),
	}
	if f.pipe != nil {
		go s.run(r.ctx, r.parse) // Close does not wait for a pipe
	} else {
		r.running.Go(func() { s.run(r.ctx, r.parse) })
	}
	if r.advance(s) {
		r.open = append(r.open, s)
	}
}

func (s *stream[T]) run(ctx context.Context, parse Parser[T]) {
	for ended := false; !ended && ctx.Err() == nil; {
		var chunk []item[T]
		select {
		case chunk = <-s.free:
		default:
			chunk = make([]item[T], chunkLen)
		}
		n := 0
		for n < chunkLen && !ended {
			s.read(&chunk[n], parse)
			ended = chunk[n].isLast
			n++
		}
		select {
		case s.ready <- chunk[:n]:
		case <-ctx.Done():
		}
	}
}

// noteOrigin remembers the origin of a record. Their number is bounded, because a shipper may write something else into
// the same member.
func (s *stream[T]) noteOrigin(origin string) {
	if origin != "" && len(s.origins) < maxOrigins {
		s.origins[origin] = true
	}
}

// MaxDoubtful is how many damaged lines the readers of both logs keep until HasRecordsOf can tell whether they were
// records.
const MaxDoubtful = 100_000

// maxOrigins is more than the containers and units of any Vault and Signet.
const maxOrigins = 10_000

func (s *stream[T]) read(one *item[T], parse Parser[T]) {
	one.kept = false
	one.span = Span{}
	for n := 0; n < maxPassed && !one.kept && !one.isLast; n++ {
		l, ok := s.nextLine(one)
		one.isLast = s.err != nil && len(s.more) == 0
		if !ok {
			continue
		}
		one.at, one.kept = parse(&l, &one.value)
		if !Plausible(one.at) {
			one.at = time.Time{}
		}
		one.span.Widen(one.at)
		s.busy = widenLast(s.busy, Span{From: one.at, To: one.at})
	}
}

// Plausible reports whether a log could have been written at the given time. A [Reader]
// returns a line with any other timestamp in its file position, so that the line neither
// holds back the rest of the file nor extends the period that the log covers.
func Plausible(at time.Time) bool {
	const year2200 = 7_258_118_400
	return at.Unix() >= 0 && at.Unix() < year2200
}

// MaxSilent is longer than any time in which a running replica leaves no line in either log: it has a canary signed every 45
// seconds.
const MaxSilent = time.Minute

// widenLast makes the last span include another one, or appends that if a silence lies between both.
func widenLast(spans []Span, next Span) []Span {
	if next.From.IsZero() {
		return spans
	}
	if len(spans) == 0 {
		return []Span{next}
	}
	last := &spans[len(spans)-1]
	if next.From.Sub(last.To) > MaxSilent || last.From.Sub(next.To) > MaxSilent {
		return append(spans, next)
	}
	last.Widen(next.From)
	last.Widen(next.To)
	return spans
}

// Silences returns the times of more than MaxSilent between two lines, in ascending order. They are known when all files
// were read.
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

// advance goes to the file's next item with a kept line. It returns false if there is none, or at an error, which it
// sets.
func (r *Reader[T]) advance(s *stream[T]) bool {
	for {
		if s.current != nil && s.current.isLast {
			r.finish(s)
			return false
		}
		if len(s.rest) == 0 && !r.nextChunk(s) {
			return false
		}
		s.current = &s.rest[0]
		s.rest = s.rest[1:]
		r.span.Widen(s.current.span.From)
		r.span.Widen(s.current.span.To)
		r.reportProgress()
		if s.current.kept {
			if !s.current.at.IsZero() {
				s.at = s.current.at
			}
			return true
		}
	}
}

// nextChunk waits for the next chunk of a file, and gives the last one back. It returns false if the context ends.
func (r *Reader[T]) nextChunk(s *stream[T]) bool {
	if s.chunk != nil {
		s.free <- s.chunk[:chunkLen] // never blocks: the channel has room for all chunks of the file
	}
	select {
	case s.chunk = <-s.ready:
		s.rest = s.chunk
		return true
	case <-r.ctx.Done():
		s.chunk = nil
		r.err = r.ctx.Err()
		return false
	}
}

func (r *Reader[T]) reportProgress() {
	done := r.done.Load()
	if r.files.progress != nil && done != r.reported {
		r.reported = done
		r.files.progress(done, r.files.Size())
	}
}

func (r *Reader[T]) finish(s *stream[T]) {
	r.lines += s.number
	maps.Copy(r.origins, s.origins)
	maps.Copy(r.origins, s.file.origins)
	r.busy = append(r.busy, s.busy...)
	err := s.err
	var corrupt flate.CorruptInputError
	switch {
	case errors.Is(err, io.EOF):
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, gzip.ErrHeader), errors.Is(err, gzip.ErrChecksum), errors.As(err, &corrupt):
		r.err = &Cut{Place: Place{File: s.file.name, Line: s.number}, Err: err}
	default:
		r.err = fmt.Errorf("%s: after line %d: %w", s.file.name, s.number, err)
	}
}

// More goes to the next item. It returns false after the last item, and at an error. After the error [Cut], More can be
// called again to read the other files.
func (r *Reader[T]) More() bool {
	r.err = nil
	if r.last != nil && !r.advance(r.last) {
		r.open = slices.DeleteFunc(r.open, func(s *stream[T]) bool { return s == r.last })
	}
	for r.err == nil {
		r.last = r.oldest()
		// A file must be opened before More returns an item that is as late as the file's first record. Otherwise that
		// record would come out of order.
		isDue := len(r.waiting) > 0 && (r.last == nil || !r.waiting[0].first.After(r.last.at))
		if !isDue {
			return r.last != nil
		}
		r.openNext()
	}
	r.last = nil // its item was not returned yet, so the next call must not pass over it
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

// Item returns the current item. It is valid until the next call of More.
func (r *Reader[T]) Item() *T { return &r.last.current.value }

// At returns when the current item was written. If it does not say, At returns the time of the last item before it in the
// same file that does.
func (r *Reader[T]) At() time.Time { return r.last.at }

// Span returns the time of all lines that were read so far, and the number of lines in the files that have ended.
func (r *Reader[T]) Span() (span Span, lines int) { return r.span, r.lines }

// HasRecordsOf reports whether a record came from an origin, or may have, because the origin is "". It is known when all
// files were read.
func (r *Reader[T]) HasRecordsOf(origin string) bool { return origin == "" || r.origins[origin] }

// Err returns the error that ended the reading; nil at the end of the last file.
func (r *Reader[T]) Err() error { return r.err }

// Span is a stretch of time.
type Span struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Widen makes the span include a time. The zero time changes nothing.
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

// Cut is the error of a packed file that ends too early, or is damaged. Its place is the last line that was read.
type Cut struct {
	Place
	Err error
}

func (c *Cut) Error() string {
	return fmt.Sprintf("%s: after line %d: the packed file is damaged: %v", c.File, c.Line, c.Err)
}

func (c *Cut) Unwrap() error { return c.Err }
