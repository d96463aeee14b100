package logscan

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// bufferLen is the size of a single read.
const bufferLen = 256 << 10

var newline = []byte{'\n'}

// A Line is a logical line of a file. If a container runtime split the line into fragments,
// the Line is reassembled from them and has the location of the last fragment. If a
// physical line contains several records, each record becomes a separate Line.
type Line struct {
	// Text is the record. If the line has no record, Text is whatever other JSON the line
	// contains, or nil if there is none.
	Text []byte
	Location
	State State
	Gap   Gap
	// Origin is the container, unit or program that wrote the line, if a log shipper
	// recorded it. See [Reader.HasRecordsFrom].
	Origin string
	// Loss is set if a log shipper dropped data at this line, or if the line exceeds a limit. It
	// describes the loss and any way to fix it.
	Loss string
}

// State indicates whether a line is complete.
type State int

// Line states.
const (
	Complete State = iota
	// Unterminated marks a final line that has no newline. The writer may not have finished
	// writing it.
	Unterminated
	// Zeros marks a line of NUL bytes. Such a line appears when the file system had
	// allocated space but not yet written to it at the time of a power failure.
	Zeros
	// TooLong marks a line that was skipped because it exceeds [MaxLine].
	TooLong
)

// A Gap indicates where in a file a sequence of NUL bytes occurs. NUL bytes may have taken
// the place of lost data. They are common at the end of a file after a power failure.
type Gap int

// Gap positions.
const (
	NoGap Gap = iota
	GapAtStart
	GapInMiddle
	GapAtEnd
)

// nextItem returns the next record of the last line read, or else the result of nextLine.
func (s *stream[T]) nextItem(c *chunk[T]) (item[T], bool) {
	if s.pending.len() == 0 {
		l, ok := s.nextLine(c)
		return item[T]{line: l}, ok
	}

	it := item[T]{line: s.line}
	text, spilled := s.pending.pop()
	if spilled != nil {
		if spilled.Size() > int64(s.share.longChunk()) {
			s.turn.take()
			it.spilled = spilled
		}
		var err error
		if text, err = readSpilled(spilled); err != nil {
			s.pending.clear()
			s.err = fmt.Errorf("reading the line's temporary copy: %v", err) //nolint:errorlint // an EOF must not pass for the end of the log
			return it, false
		}
	}
	it.line.Text = text
	return it, true
}

// nextLine appends a line to c.text and returns the first record in that line, leaving the others
// in s.pending. It returns false if it leaves them all there, for a blank line, for a non-final
// fragment of a split line, and at EOF.
func (s *stream[T]) nextLine(c *chunk[T]) (Line, bool) {
	text, tooLong := s.readLine(c)
	if len(text) == 0 && !tooLong {
		return Line{}, false // EOF
	}

	s.lineNumber++
	l := Line{Location: Location{File: s.file.name, Line: s.lineNumber}}
	if s.file.numbered {
		l.Line, text = s.file.cutNumber(text)
	}
	if tooLong {
		c.text = nil
		l.State, l.Loss = TooLong, lossTooLong
		return l, true
	}

	records, ok := s.findRecords(&l, text)
	if !ok || s.file.moved.has(s.lineNumber) { // only now, because the line may complete a split one
		if len(text) > s.share.longChunk() {
			c.text = nil
		}
		return l, false
	}

	l.Gap = s.gap(text)
	s.line = l
	if len(records) == 0 {
		return l, true
	}

	size := 0
	for _, record := range records {
		size += len(record)
	}
	// A file that is read alone never waits for another.
	if max(len(text), size) > s.share.longChunk() && s.streams.Load() > 1 && s.pending.spill(records) {
		c.text = nil
		return l, false
	}
	l.Text = records[0]
	s.pending.keep(records[1:])
	return l, true
}

// readLine appends a line to c.text, and returns that line.
func (s *stream[T]) readLine(c *chunk[T]) (line []byte, tooLong bool) {
	start := len(c.text)
	c.text, tooLong, s.err = appendLine(c.text, s.in, s.share.longChunk(), s.turn.take)
	return slices.Clip(c.text[start:]), tooLong
}

// appendLine appends a line, including its newline, to text. It truncates oversized lines, and
// calls beforeLong before each step that takes the line beyond long bytes.
func appendLine(text []byte, in *bufio.Reader, long int, beforeLong func()) (_ []byte, tooLong bool, _ error) {
	start := len(text)
	for {
		part, err := in.ReadSlice('\n')
		if len(text)-start+len(bytes.TrimSuffix(part, newline)) > MaxLine {
			tooLong = true
		}
		if len(text)-start+len(part) > long {
			beforeLong()
		}
		if !tooLong {
			text = append(text, part...)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return text, tooLong, err
		}
	}
}

// findRecords fills in l except for its text, and returns the line's records, or else its other
// JSON. It returns false for a blank line or a non-final fragment of a split line.
func (s *stream[T]) findRecords(l *Line, line []byte) (records [][]byte, ok bool) {
	line, hasNewline := bytes.CutSuffix(line, newline)
	found := s.unwrapper.read(line)
	l.Origin = found.origin
	l.Loss = found.loss

	records = found.records
	if len(records) > 0 {
		s.addOrigin(found.origin)
	} else if found.rest != nil {
		records = [][]byte{found.rest}
	}

	switch {
	case len(records) == 0 && len(bytes.Trim(line, "\x00\r")) == 0:
		l.State = Zeros
	case !hasNewline:
		l.State = Unterminated
	}
	return records, !found.isFragment && len(bytes.TrimSpace(line)) > 0
}

func (s *stream[T]) gap(line []byte) Gap {
	first := bytes.IndexByte(line, 0)
	if first < 0 {
		return NoGap
	}
	if s.file.isPart {
		return GapInMiddle // the ends of a part are not those of its file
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
