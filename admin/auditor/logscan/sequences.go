package logscan

import (
	"bytes"
	"context"
	"sync/atomic"
)

// hasLateRecord reports whether a record follows a newer record of the same writer. It ignores
// read errors, which recur when the file is read.
func (f *file) hasLateRecord(ctx context.Context, format *Format, done *atomic.Int64) bool {
	in, err := f.reader(bufferLen, done, format)
	u := unwrapper{isRecord: format.IsRecord}
	s := sequences{format: format, byWriter: map[string]*sequence{}}
	var line []byte
	for err == nil && ctx.Err() == nil {
		line, _, err = appendLine(line[:0], in)
		_, text := f.cutNumber(bytes.TrimSuffix(line, newline))
		for _, record := range u.read(text).records {
			s.add(record)
		}
	}
	return s.finish()
}

// sequences follows each writer's sequence numbers. Of consecutively numbered records it parses
// only the first and the last, so a file that is in order costs little more than decompressing it.
type sequences struct {
	format   *Format
	byWriter map[string]*sequence
	number   uint64 // of the previous record
	unparsed []byte // the previous record, unless it was parsed
}

// A sequence describes the records of one writer so far.
type sequence struct {
	first       uint64
	newest      Position
	interrupted bool // the numbers had a gap, or began again
	steppedBack bool // a record followed a newer one
}

// add adds a record. One that continues its sequence is in order, even if its writer's clock was
// set back.
func (s *sequences) add(record []byte) {
	previous := s.number
	s.number = s.format.NumberOf(record)
	if s.number == previous+1 && previous > 0 {
		s.unparsed = append(s.unparsed[:0], record...)
		return
	}
	s.endRun()
	switch p, q := s.parse(record); {
	case p == q.newest || p.Number == q.newest.Number+1:
		q.newest = p
	case p.Number <= q.newest.Number && !p.At.After(q.newest.At):
		q.steppedBack = true
	default:
		q.interrupted = true
		q.steppedBack = q.steppedBack || p.At.Before(q.newest.At)
		q.newest = p
	}
}

// endRun parses the last of some consecutively numbered records.
func (s *sequences) endRun() {
	if p, q := s.parse(s.unparsed); p.Number > q.newest.Number {
		q.newest = p
	}
	s.unparsed = s.unparsed[:0]
}

// parse returns the position of record, and its writer's sequence.
func (s *sequences) parse(record []byte) (Position, *sequence) {
	p := s.format.PositionOf(record)
	q := s.byWriter[p.Writer]
	if q == nil {
		q = &sequence{first: p.Number, newest: p}
		s.byWriter[p.Writer] = q
	}
	// Records from before the file's first count only once they reach it. Until then more are
	// due, and sorting would make those look removed.
	if p.Number+1 == q.first {
		q.interrupted = true
	}
	return p, q
}

// finish reports whether a record was late. That takes both a step back and an interruption,
// because a step back in an unbroken sequence only repeats records.
func (s *sequences) finish() bool {
	s.endRun()
	for _, q := range s.byWriter {
		if q.interrupted && q.steppedBack {
			return true
		}
	}
	return false
}
