package logscan

import (
	"bufio"
	"bytes"
	"errors"
)

// MaxLine is the maximum line length in bytes.
const MaxLine = 32 << 20

// bufferLen is the size of a single read.
const bufferLen = 256 << 10

var newline = []byte{'\n'}

// A Line is a logical line of a file. A line split by a container runtime is reassembled and
// has the location of its last fragment. A line with several records yields one Line for each.
type Line struct {
	Text []byte // the record, or else any other JSON in the line, or nil
	Location
	State State
	Gap   Gap
	// Origin is the container, unit or program that wrote the line, if a log shipper
	// recorded it. See [Reader.HasRecordsOf].
	Origin string
	// Loss describes what a log shipper dropped at this line, and the remedy.
	Loss string
}

// State indicates whether a line is complete.
type State int

// Line states.
const (
	Complete State = iota
	// Unterminated marks a last line without a newline, which may still be being written.
	Unterminated
	// Zeros marks a line of NUL bytes: space that the file system allocated but never
	// wrote before a power failure.
	Zeros
	// TooLong marks a line that was skipped because it exceeds [MaxLine].
	TooLong
)

// A Gap indicates where in a file NUL bytes occur. They may replace lost data, and are
// common at the end of a file after a power failure.
type Gap int

// Gap positions.
const (
	NoGap Gap = iota
	GapAtStart
	GapInMiddle
	GapAtEnd
)

// nextLine reads a line into it.line and returns its record. It returns false for a blank
// line, a non-final fragment, or EOF.
func (s *stream[T]) nextLine(it *item[T]) (Line, bool) {
	if len(s.more) > 0 {
		l := s.line
		l.Text = s.more[0]
		s.more = s.more[1:]
		return l, true
	}
	tooLong := s.readLine(it)
	text := it.line
	if len(text) == 0 && !tooLong {
		return Line{}, false // EOF
	}
	s.lineNumber++
	l := Line{Location: Location{File: s.file.name, Line: s.lineNumber}}
	if s.file.numbered {
		l.Line, text = s.file.cutNumber(text)
	}
	if tooLong {
		l.State = TooLong
		return l, true
	}
	if !s.findRecords(&l, text) {
		return l, false
	}
	l.Gap = s.gap(text)
	s.line = l
	return l, true
}

// readLine reads a line, including its newline, into it.line. It truncates oversized lines.
func (s *stream[T]) readLine(it *item[T]) (tooLong bool) {
	it.line = it.line[:0]
	if cap(it.line) > 4*bufferLen {
		it.line = nil // release the memory of a long line
	}
	for {
		part, err := s.in.ReadSlice('\n')
		if len(it.line)+len(bytes.TrimSuffix(part, newline)) > MaxLine {
			tooLong = true
		}
		if !tooLong {
			it.line = append(it.line, part...)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			s.err = err
			return tooLong
		}
	}
}

// findRecords fills in l and queues the line's remaining records for nextLine. It returns
// false for a blank line or a non-final fragment.
func (s *stream[T]) findRecords(l *Line, line []byte) bool {
	line, hasNewline := bytes.CutSuffix(line, newline)
	found := s.unwrapper.read(line)
	l.Text = found.rest
	l.Origin = found.origin
	l.Loss = found.loss
	if len(found.records) > 0 {
		l.Text = found.records[0]
		s.addOrigin(found.origin)
	}
	for _, record := range found.records[min(1, len(found.records)):] {
		s.more = append(s.more, bytes.Clone(record)) // the line buffer is reused before they are read
	}
	switch {
	case l.Text == nil && len(bytes.Trim(line, "\x00\r")) == 0:
		l.State = Zeros
	case !hasNewline:
		l.State = Unterminated
	}
	return !found.isFragment && len(bytes.TrimSpace(line)) > 0
}

func (s *stream[T]) gap(line []byte) Gap {
	first := bytes.IndexByte(line, 0)
	if first < 0 {
		return NoGap
	}
	if first == 0 && s.lineNumber == 1 {
		return GapAtStart
	}
	// Check whether any text follows the NUL bytes.
	endsLine := bytes.IndexByte(bytes.TrimRight(line, "\x00\r\n"), 0) < 0
	if endsLine {
		if _, err := s.in.Peek(1); err != nil { // last line
			return GapAtEnd
		}
	}
	return GapInMiddle
}
