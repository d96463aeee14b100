package apilog

import (
	"bufio"
	"bytes"
	"io"

	"signet/auditor/logscan"
)

// maxEntry is the size above which an entry is split into parts. The limit is needed
// because a log store may export an entire log as a single line.
const maxEntry = 1 << 20

var (
	newline   = []byte{'\n'}
	gzipMagic = []byte{0x1f, 0x8b, 0x08} // RFC 1952 section 2.3.1
)

// readEntries reads a log that is not in CSV format. An entry consists of a line and any
// indented lines that follow it, as in pretty-printed JSON. A line that begins with "{"
// always starts a new entry, even if it is indented.
func (r *reader) readEntries(in io.Reader) error {
	entries := bufio.NewScanner(in)
	entries.Buffer(make([]byte, maxEntry/4), 2*maxEntry)
	entries.Split(splitEntries)
	for line := 1; entries.Scan(); line += bytes.Count(entries.Bytes(), newline) {
		r.stats.Empty = r.stats.Empty && len(bytes.TrimSpace(entries.Bytes())) == 0
		if r.stats.Compressed.Line == 0 && bytes.HasPrefix(entries.Bytes(), gzipMagic) {
			r.stats.Compressed = logscan.Location{File: r.path, Line: line}
		}
		r.scanner.scanEntry(entries.Bytes())
		r.emit(line)
	}
	return entries.Err()
}

// splitEntries is a [bufio.SplitFunc] that splits a log into entries. It does not strip
// newlines.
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
		return 0, nil, nil // request more data
	}
	return end, data[:end], nil
}

// entryEnd returns the length of the first entry in data, or zero if data does not yet
// include the start of the next entry.
func entryEnd(data []byte) (end int) {
	for {
		length := bytes.IndexByte(data[end:], '\n') + 1
		end += length
		next := bytes.TrimLeft(data[end:], " \t")
		if length == 0 || len(next) == 0 {
			return 0
		}
		indented := len(next) < len(data)-end
		if !indented || next[0] == '{' {
			return end
		}
	}
}

// partEnd returns the offset at which to split an oversized entry. It prefers the end of a
// line, then a boundary between objects, and then a boundary between values.
func partEnd(data []byte) int {
	for _, separator := range []string{"\n", "},", "}", ",", " "} {
		if at := bytes.LastIndex(data, []byte(separator)); at >= 0 {
			return at + len(separator)
		}
	}
	return len(data)
}
