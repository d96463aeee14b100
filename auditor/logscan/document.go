package logscan

import (
	"bytes"
	"errors"
	"io"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
)

// A document is a reader that converts a log store's JSON export to lines. Such an export
// may consist of a single value for the whole log, values that span several lines, or many
// values per line. Each output line consists of the original line number, a space and one
// JSON value.
//
// A value may be too large to fit in memory. No record is longer than MaxLine, so a longer
// value is split into its members, which are processed individually.
type document struct {
	in       io.Reader
	readLen  int // the size of a single read
	isRecord func(object []byte) bool

	buf        []byte // backing array of d.rest
	rest       []byte // unconsumed input
	err        error  // error from the last read of the input
	lineNumber int    // line number of the first unconsumed byte
	line       []byte // pending output
	budget     budget

	offset int64 // of the first unconsumed byte
	// wrappers holds the offsets of values that are known to be split, so that they need not be
	// buffered again to find that out. Only a file's first document adds to it.
	wrappers map[int64]bool
	isFirst  bool
}

// maxValue is the length of the longest value that is not split. It is less than MaxLine to
// leave room for the line number.
const maxValue = MaxLine - 32

func isDocument(head []byte, isRecord func([]byte) bool) bool {
	head = bytes.TrimLeft(bytes.TrimPrefix(head, []byte("\ufeff")), whitespace)
	first, _, hasNewline := bytes.Cut(head, newline)
	if trimmed := bytes.TrimRight(first, whitespace); bytes.HasSuffix(trimmed, []byte{'{'}) {
		return beginsValue(head[len(trimmed)-1:]) // "aws logs tail --format json" prefixes each value with a timestamp
	}

	if len(head) == 0 || (head[0] != '{' && head[0] != '[') {
		return false
	}
	end := (&scanner{}).end(first)
	if end >= 0 {
		next := bytes.TrimLeft(first[end:], whitespace+",")
		return len(next) > 0 && next[0] == '{'
	}
	if !hasNewline { // the line extends beyond head, or is still being written
		return len(head) > headLen/2 && !isRecord(first)
	}
	return beginsValue(head)
}

// beginsValue reports whether text starts with a JSON value, which may be cut off by the
// end of the text. A truncated line that is followed by another line is not considered a
// value.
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
	if d.line = d.line[n:]; len(d.line) == 0 {
		d.line = nil // an empty slice would keep a long line in memory
	}
	return n, nil
}

// next consumes one value and, if the value could contain a record, stores it in d.line. It
// returns false at EOF.
func (d *document) next() bool {
	for {
		// Skip the text between values, which cannot hold a record.
		if start := bytes.IndexAny(d.rest, `{["`); start >= 0 {
			d.consume(start)
			break
		}
		d.consume(len(d.rest))
		if !d.fill() {
			return false
		}
	}

	if d.wrappers[d.offset] {
		d.consume(1)
		return true
	}

	var s scanner
	d.scanValue(&s)
	if !d.budget.spend(s.pos) {
		d.rest, d.line, d.err = nil, nil, errTooDeep
	}
	if len(d.buf) > 4*d.readLen && len(d.rest) < len(d.buf)/4 { // release the memory of a long value
		d.buf, d.rest = nil, bytes.Clone(d.rest)
	}
	return true
}

// scanValue emits the value at the start of d.rest, or descends into it.
func (d *document) scanValue(s *scanner) {
	for checkAt := 4 << 10; ; {
		text := d.rest[:min(len(d.rest), maxValue, checkAt)]
		end := s.end(text)
		switch {
		case end >= 0:
			d.emitValue(end)
			return
		case len(text) == checkAt:
			// A truncated entry is never closed, so do not wait for its end to find it invalid.
			if newlineAt := bytes.IndexByte(text, '\n'); newlineAt >= 0 && !beginsValue(text) {
				d.emitValue(newlineAt)
				return
			}
			checkAt *= 4
		case len(d.rest) > maxValue:
			d.descend(s)
			return
		case !d.fill():
			d.emitValue(len(d.rest)) // EOF inside the value
			return
		}
	}
}

// emitValue consumes a value of the given length and, if the value contains an object,
// stores it in d.line. If the value is not valid JSON, only its first line is used.
func (d *document) emitValue(length int) {
	value := d.rest[:length]
	if newlineAt := bytes.IndexByte(value, '\n'); newlineAt >= 0 && !jsontext.Value(value).IsValid(options) {
		value = value[:newlineAt]
	}
	if bytes.IndexByte(value, '{') >= 0 {
		d.setLine(value)
	}
	d.consume(len(value))
}

func (d *document) setLine(value []byte) {
	d.line = make([]byte, 0, len(value)+MaxLine-maxValue)
	d.line = append(strconv.AppendInt(d.line, int64(d.lineNumber), 10), ' ')
	d.line = append(d.line, value...)
	d.line = append(replaceNewlines(d.line), '\n')
}

// descend steps into a value that is longer than maxValue by consuming its opening bracket.
// If the value is itself a record or a string, it is not searched for nested records. In
// that case, descend consumes the entire value and emits it as an oversized line.
func (d *document) descend(s *scanner) {
	newlineAt := bytes.IndexByte(d.rest, '\n')
	switch {
	case newlineAt >= 0 && !beginsValue(d.rest):
		d.emitValue(newlineAt + 1)
	case d.rest[0] != '"' && !d.isRecord(d.rest):
		if d.isFirst {
			d.wrappers[d.offset] = true
		}
		d.consume(1)
	default:
		for more := true; more && len(d.rest) <= MaxLine; { // a shorter line would pass for the whole value
			more = d.fill()
		}
		d.setLine(d.rest[:min(len(d.rest), MaxLine+1)])
		for s.end(d.rest) < 0 {
			// Keep an unpaired backslash, which escapes the next character.
			backslashes := (len(d.rest) - len(bytes.TrimRight(d.rest, `\`))) % 2
			d.consume(len(d.rest) - backslashes)
			s.pos = backslashes
			if !d.fill() {
				break
			}
		}
		d.consume(min(s.pos, len(d.rest)))
	}
}

func (d *document) consume(length int) {
	d.lineNumber += bytes.Count(d.rest[:length], newline)
	d.rest = d.rest[length:]
	d.offset += int64(length)
}

// fill reads more input into d.rest. It returns false at EOF or on error.
func (d *document) fill() bool {
	if d.err != nil {
		return false
	}
	if cap(d.rest)-len(d.rest) < d.readLen {
		if len(d.buf)-len(d.rest) < d.readLen {
			d.buf = make([]byte, min(2*len(d.rest), MaxLine)+2*d.readLen)
		}
		d.rest = append(d.buf[:0], d.rest...)
	}
	n, err := d.in.Read(d.rest[len(d.rest) : len(d.rest)+d.readLen])
	d.rest = d.rest[:len(d.rest)+n]
	d.budget.allow(n)
	d.err = err
	return n > 0 || err == nil
}
