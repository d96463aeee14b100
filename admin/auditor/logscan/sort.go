package logscan

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"
)

// A Position is a record's sort key. It is zero for a line that is not a record.
type Position struct {
	At     time.Time
	Number uint64 // sequence number, if any; breaks ties
	Writer string // scope of Number
}

// maxReorder is how far timestamps may step back between lines of a sorted log, because
// several threads or replicas may write to it concurrently.
const maxReorder = 10 * time.Second

// orderOf returns the time of the first record in head, if any, and whether head is in
// chronological order. Log store exports are usually reversed or unordered.
func (f *file) orderOf(head []byte, format *Format) (first time.Time, inOrder bool) {
	var last time.Time
	lastOf := map[string]Position{} // by Position.Writer
	u := unwrapper{isRecord: format.IsRecord}
	for line := range bytes.Lines(head) {
		_, text := f.cutNumber(bytes.TrimSuffix(line, newline))
		for _, record := range u.read(text).records {
			p := format.PositionOf(record)
			if p.At.IsZero() {
				continue
			}
			// Log stores shuffle records with equal timestamps, so check sequence numbers too. A
			// lower number with a later timestamp just starts a new sequence.
			prev := lastOf[p.Writer]
			older := p.Number < prev.Number && !p.At.After(prev.At)
			if older || p.At.Before(last.Add(-maxReorder)) {
				return first, false
			}
			first = cmp.Or(first, p.At)
			last = p.At
			lastOf[p.Writer] = p
		}
	}
	return first, !last.Before(first)
}

// cutNumber splits off the line number in a numbered file. Otherwise it returns line as is.
func (f *file) cutNumber(line []byte) (number int, rest []byte) {
	if !f.numbered {
		return 0, line
	}
	digits, rest, _ := bytes.Cut(line, []byte{' '})
	return Text(digits).Int(), rest
}

// partLen is the number of bytes sorted in memory at a time.
const partLen = 64 << 20

type numberedLine struct {
	Position
	text   []byte
	number int // in the original file
}

// sorted splits f into parts, sorts each in memory and writes it to a temporary file for a
// [Reader] to merge. On error it also returns the parts written so far.
func (f *file) sorted(dir string, format *Format) (parts []*file, err error) {
	in, err := f.reader(bufferLen, new(atomic.Int64), format)
	if err != nil {
		return nil, err
	}
	var (
		lines []numberedLine
		size  int
		last  Position
	)
	f.origins = map[string]bool{}
	u := unwrapper{isRecord: format.IsRecord}
	for number := 1; ; number++ {
		line, readErr := in.ReadBytes('\n')
		if len(line) > 0 {
			numberInFile, text := f.cutNumber(bytes.TrimSuffix(line, newline))
			found := u.read(text)
			if len(found.records) > 0 {
				f.origins[found.origin] = true
			}
			texts := found.records
			if hasGap := bytes.IndexByte(text, 0) >= 0; len(texts) == 0 && !found.isFragment || hasGap {
				texts = [][]byte{text}
			}
			for _, text := range texts {
				if pos := format.PositionOf(text); !pos.At.IsZero() {
					last = pos
				}
				// Any other line stays with the preceding record.
				lines = append(lines, numberedLine{Position: last, text: onOneLine(text), number: cmp.Or(numberInFile, number)})
				size += len(text)
			}
		}
		full := size >= partLen
		final := readErr != nil && len(lines) > 0
		if full || final {
			part, err := f.writePart(dir, lines)
			if err != nil {
				return parts, err
			}
			parts = append(parts, part)
			lines = lines[:0]
			size = 0
		}
		if errors.Is(readErr, io.EOF) {
			// Most unsorted files are newest first, so the last part is the oldest. A Reader
			// breaks ties by file order.
			slices.Reverse(parts)
			return parts, nil
		}
		if readErr != nil {
			return parts, readErr
		}
	}
}

// onOneLine replaces newlines with spaces in place. In JSON they occur only between tokens.
func onOneLine(text []byte) []byte {
	rest := text
	for at := bytes.IndexByte(rest, '\n'); at >= 0; at = bytes.IndexByte(rest, '\n') {
		rest[at] = ' '
		rest = rest[at+1:]
	}
	return text
}

// writePart sorts lines and writes them, numbered, to a temporary file.
func (f *file) writePart(dir string, lines []numberedLine) (*file, error) {
	slices.SortStableFunc(lines, func(a, b numberedLine) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Number, b.Number))
	})
	handle, err := tempFile(dir)
	if err != nil {
		return nil, err
	}
	part := &file{name: f.name, handle: handle, first: lines[0].At, numbered: true, origins: f.origins}
	out := bufio.NewWriterSize(handle, bufferLen)
	for _, line := range lines {
		n, _ := fmt.Fprintf(out, "%d %s\n", line.number, line.text) // Flush returns the error
		part.size += int64(n)
	}
	if err := out.Flush(); err != nil {
		return nil, errors.Join(err, handle.Close())
	}
	return part, nil
}
