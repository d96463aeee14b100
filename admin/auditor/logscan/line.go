package logscan

import (
	"bufio"
	"bytes"
	"errors"
)

// MaxLine is the length of the longest line that is read.
const MaxLine = 32 << 20

// bufferLen is how much is read from a file at once.
const bufferLen = 256 << 10

var newline = []byte{'\n'}

// Line is a line of a file. If a container runtime has cut a program's line into several parts, Line is the whole line,
// and its place is that of the last part. If a line has several records, there is a Line for each.
type Line struct {
	Text []byte // the record, from its { to its }; if there is none, any other JSON; nil if there is no JSON
	Place
	State State
	Hole  Hole
	// Origin is the container, unit or program that wrote the text, if a log shipper has noted it. See
	// [Reader.HasRecordsOf].
	Origin string
	// Loss says what a log shipper has left out in place of this line, and what to do.
	Loss string
}

// State says whether a line is whole.
type State int

// The states.
const (
	Complete State = iota
	// Unended is the state of a last line without a newline: its program may still be writing it.
	Unended
	// Zeros is the state of a line that has only NUL bytes. After a loss of power, the file system had made room for
	// records, and never wrote them.
	Zeros
	// TooLong is the state of a line that was skipped, see [MaxLine].
	TooLong
)

// Hole says where in its file a line has NUL bytes. They may stand in place of text that was lost. At the end of a file
// they are usual after a loss of power.
type Hole int

// The holes.
const (
	NoHole    Hole = iota
	HoleFirst      // at the beginning of the file
	HoleAmid       // with text before and after it
	HoleLast       // at the end of the file
)

// nextLine reads the next line into one.line, and returns the record in the line. It returns false if there is nothing to
// parse: the line is blank, its record ends in a later line, or the file has ended.
func (s *stream[T]) nextLine(one *item[T]) (Line, bool) {
	if len(s.more) > 0 {
		l := s.line
		l.Text = s.more[0]
		s.more = s.more[1:]
		return l, true
	}
	tooLong := s.readLine(one)
	text := one.line
	if len(text) == 0 && !tooLong {
		return Line{}, false // the file has ended
	}
	s.number++
	l := Line{Place: Place{File: s.file.name, Line: s.number}}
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
	l.Hole = s.hole(text)
	s.line = l
	return l, true
}

// readLine reads the next line into one.line, with its newline. Of a line that is too long, it reads only the beginning.
func (s *stream[T]) readLine(one *item[T]) (tooLong bool) {
	one.line = one.line[:0]
	if cap(one.line) > 4*bufferLen {
		one.line = nil // gives back the memory of a long line
	}
	for {
		part, err := s.in.ReadSlice('\n')
		if len(one.line)+len(bytes.TrimSuffix(part, newline)) > MaxLine {
			tooLong = true
		}
		if !tooLong {
			one.line = append(one.line, part...)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			s.err = err
			return tooLong
		}
	}
}

// findRecords fills in l, and keeps the further records of the line for nextLine. It returns false if the line is blank,
// or if its record ends in a later line.
func (s *stream[T]) findRecords(l *Line, line []byte) bool {
	line, hasNewline := bytes.CutSuffix(line, newline)
	found := s.unwrapper.read(line)
	l.Text = found.rest
	l.Origin = found.origin
	l.Loss = found.loss
	if len(found.records) > 0 {
		l.Text = found.records[0]
		s.noteOrigin(found.origin)
	}
	for _, record := range found.records[min(1, len(found.records)):] {
		s.more = append(s.more, bytes.Clone(record)) // the memory of the line is used again before they are read
	}
	switch {
	case l.Text == nil && len(bytes.Trim(line, "\x00\r")) == 0:
		l.State = Zeros
	case !hasNewline:
		l.State = Unended
	}
	return !found.isPart && len(bytes.TrimSpace(line)) > 0
}

func (s *stream[T]) hole(line []byte) Hole {
	first := bytes.IndexByte(line, 0)
	if first < 0 {
		return NoHole
	}
	if first == 0 && s.number == 1 {
		return HoleFirst
	}
	// endsLine says that no text follows the NUL bytes in the line.
	endsLine := bytes.IndexByte(bytes.TrimRight(line, "\x00\r\n"), 0) < 0
	if endsLine {
		if _, err := s.in.Peek(1); err != nil { // no line follows
			return HoleLast
		}
	}
	return HoleAmid
}
