package logscan

import (
	"bytes"
	"errors"
	"io"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
)

// document reads a file that is no list of lines, but JSON as a log store exports it: one value for all lines, values
// over several lines, or many values on one line. It turns them into lines: each begins with the number of the line in
// the file, and a space, and has one JSON value.
//
// A value may be longer than the memory. As no record is longer than MaxLine, a longer value is opened, and its members
// become the values.
type document struct {
	in       io.Reader
	isRecord func(object []byte) bool

	memory []byte // of rest
	rest   []byte // was read and not used yet
	err    error  // of in
	number int    // of the line with which rest begins
	line   []byte // what Read returns next
}

// maxValue is the length of the longest value that is kept whole: its line also has a number.
const maxValue = MaxLine - 32

func isDocument(head []byte, isRecord func([]byte) bool) bool {
	head = bytes.TrimLeft(bytes.TrimPrefix(head, []byte("\ufeff")), blanks)
	first, _, hasNewline := bytes.Cut(head, newline)
	if begin := bytes.TrimRight(first, blanks); bytes.HasSuffix(begin, []byte{'{'}) {
		return beginsValue(head[len(begin)-1:]) // aws logs tail --format json writes a time before each value
	}
	if len(head) == 0 || head[0] != '{' && head[0] != '[' {
		return false
	}
	end := (&scanner{}).end(first)
	if end >= 0 {
		next := bytes.TrimLeft(first[end:], blanks+",")
		return len(next) > 0 && next[0] == '{'
	}
	if !hasNewline { // the line is longer than the head, or is still being written
		return len(head) > headLen/2 && !isRecord(first)
	}
	return beginsValue(head)
}

// beginsValue reports whether a text begins with a JSON value, which may be cut off at its end. A line that was cut off
// begins no value together with the next line.
func beginsValue(text []byte) bool {
	d := jsontext.NewDecoder(bytes.NewReader(text), options)
	for {
		_, err := d.ReadToken()
		if err != nil {
			return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		}
		if d.StackDepth() == 0 {
			return true
		}
	}
}

// Read implements io.Reader.
func (d *document) Read(b []byte) (int, error) {
	for len(d.line) == 0 {
		if !d.next() {
			return 0, d.err
		}
	}
	n := copy(b, d.line)
	d.line = d.line[n:]
	return n, nil
}

// next sets line if the next value may have a record. It returns false at the end of the file.
func (d *document) next() bool {
	for {
		// What stands between values, also in arrays and objects that were opened, has no record.
		if begin := bytes.IndexAny(d.rest, `{["`); begin >= 0 {
			d.use(begin)
			break
		}
		d.use(len(d.rest))
		if !d.fill() {
			return false
		}
	}
	var s scanner
	for {
		end := s.end(d.rest[:min(len(d.rest), maxValue)])
		switch {
		case end >= 0:
			d.take(end)
			return true
		case len(d.rest) > maxValue:
			d.open(&s)
			return true
		case !d.fill():
			d.take(len(d.rest)) // the file ends within the value
			return true
		}
	}
}

// take uses a value of a length. If lines in it were cut off, it uses only the first of them.
func (d *document) take(length int) {
	value := d.rest[:length]
	if first := bytes.IndexByte(value, '\n'); first >= 0 && !jsontext.Value(value).IsValid(options) {
		value = value[:first]
	}
	if bytes.IndexByte(value, '{') >= 0 {
		d.setLine(value)
	}
	d.use(len(value))
}

func (d *document) setLine(value []byte) {
	d.line = append(strconv.AppendInt(d.line[:0], int64(d.number), 10), ' ')
	d.line = append(d.line, value...)
	d.line = append(onOneLine(d.line), '\n')
}

// open uses the first bracket of a value that is longer than maxValue, so that the members of the value are next. If the
// value is a record or a string, no member can be a record: then open uses all of it, and sets a line that is too long.
func (d *document) open(s *scanner) {
	newlineAt := bytes.IndexByte(d.rest, '\n')
	switch {
	case newlineAt >= 0 && !beginsValue(d.rest):
		d.take(newlineAt + 1)
	case d.rest[0] != '"' && !d.isRecord(d.rest):
		d.use(1)
	default:
		d.setLine(d.rest[:min(len(d.rest), MaxLine+1)])
		for s.end(d.rest) < 0 {
			// Backslashes at the end say whether the next character is escaped.
			kept := len(d.rest) - len(bytes.TrimRight(d.rest, `\`))
			d.use(len(d.rest) - kept)
			s.at = kept
			if !d.fill() {
				break
			}
		}
		d.use(min(s.at, len(d.rest)))
	}
}

func (d *document) use(length int) {
	d.number += bytes.Count(d.rest[:length], newline)
	d.rest = d.rest[length:]
}

// fill reads more into rest. It returns false at the end of the file, and at an error.
func (d *document) fill() bool {
	if d.err != nil {
		return false
	}
	if cap(d.rest)-len(d.rest) < bufferLen {
		if len(d.memory)-len(d.rest) < bufferLen {
			d.memory = make([]byte, 2*len(d.rest)+2*bufferLen)
		}
		d.rest = append(d.memory[:0], d.rest...)
	}
	n, err := d.in.Read(d.rest[len(d.rest):cap(d.rest)])
	d.rest = d.rest[:len(d.rest)+n]
	d.err = err
	return n > 0 || err == nil
}
