package logscan

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
)

// EachEntry calls fn for each entry of one file of any program, packed or not. An entry is a line, or a JSON object with a line
// for each member. It is valid during the call.
func EachEntry(ctx context.Context, source Source, path string, fn func(at Place, entry []byte)) error {
	f := &file{name: path, size: -1}
	defer f.close()
	source.TempDir = "" // a pipe needs no copy, for it is read once
	if err := f.eachEntry(ctx, &source, fn); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func (f *file) eachEntry(ctx context.Context, source *Source, fn func(at Place, entry []byte)) error {
	if err := f.open(source); err != nil {
		return err
	}
	var done atomic.Int64
	in, err := f.reader(bufferLen, &done, &Format{})
	if err != nil {
		return err
	}
	head, _ := in.Peek(bufferLen) // an error comes again below
	if err := f.checkFormat(head); err != nil {
		return err
	}
	entries := bufio.NewScanner(in)
	entries.Buffer(make([]byte, bufferLen), 2*maxEntry)
	entries.Split(splitEntries)
	at := Place{File: f.name, Line: 1}
	reported := int64(0)
	for entries.Scan() && ctx.Err() == nil {
		fn(at, entries.Bytes())
		at.Line += bytes.Count(entries.Bytes(), newline)
		if source.Progress != nil && done.Load() != reported {
			reported = done.Load()
			source.Progress(reported, max(0, f.size))
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return entries.Err()
}

// maxEntry is the length beyond which an entry is cut into parts. A log store may export all of a log in one line.
const maxEntry = 1 << 20

// splitEntries is a [bufio.SplitFunc]. An entry has its newlines.
func splitEntries(data []byte, atEOF bool) (advance int, entry []byte, err error) {
	end := entryEnd(data)
	switch {
	case end > 0:
	case atEOF:
		end = len(data)
	case len(data) >= maxEntry:
		end = partEnd(data)
	}
	if end == 0 {
		return 0, nil, nil // more must be read
	}
	return end, data[:end], nil
}

// entryEnd returns the length of the first entry; 0 if the line behind it has not begun.
func entryEnd(data []byte) (end int) {
	for {
		length := bytes.IndexByte(data[end:], '\n') + 1
		end += length
		next := bytes.TrimLeft(data[end:], " \t")
		if length == 0 || len(next) == 0 {
			return 0
		}
		isIndented := len(next) < len(data)-end
		if !isIndented || next[0] == '{' {
			return end
		}
	}
}

// partEnd returns where a long entry is cut: if possible behind a line, else between two objects, else between two values.
func partEnd(data []byte) int {
	for _, separator := range []string{"\n", "},", "}", ",", " "} {
		if at := bytes.LastIndex(data, []byte(separator)); at >= 0 {
			return at + len(separator)
		}
	}
	return len(data)
}
