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

// Position is the sort key of a record. The zero value stands for a line that is no record.
type Position struct {
	At     time.Time
	Number uint64 // orders records of the same time; 0 if they have no numbers
	Writer string // whose records the numbers count
}

// concurrent is how far back the time may go from one line to the next in a sorted log, because several
// threads or replicas may write to the log at once.
const concurrent = 10 * time.Second

// orderOf finds out from its first records whether a file is in the order of time. The exports of log stores are not: they
// have the newest record first, or the records in no order at all. first is zero if the head has no record.
func (f *file) orderOf(head []byte, format *Format) (first time.Time, isSorted bool) {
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
			// A log store mixes the records of one time. If the time goes on, a lower number begins another count.
			before := lastOf[p.Writer]
			isOlder := p.Number < before.Number && !p.At.After(before.At)
			if isOlder || p.At.Before(last.Add(-concurrent)) {
				return first, false
			}
			first = cmp.Or(first, p.At)
			last = p.At
			lastOf[p.Writer] = p
		}
	}
	return first, !last.Before(first)
}

// cutNumber returns the number with which a numbered line begins, and the rest of the line; of other files, the whole
// line.
func (f *file) cutNumber(line []byte) (number int, rest []byte) {
	if !f.numbered {
		return 0, line
	}
	digits, rest, _ := bytes.Cut(line, []byte{' '})
	return Text(digits).Int(), rest
}

// partLen is how much is sorted at once, in memory.
const partLen = 64 << 20

type numberedLine struct {
	Position
	text   []byte
	number int // in the original file
}

// sorted copies a file that is not in the order of time. It cuts the file into parts, and sorts each in memory. A
// [Reader] merges the parts, as it does with any files. After an error, sorted returns the parts that were written so
// far.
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
			if hasHole := bytes.IndexByte(text, 0) >= 0; len(texts) == 0 && !found.isPart || hasHole {
				texts = [][]byte{text}
			}
			for _, text := range texts {
				if at := format.PositionOf(text); !at.At.IsZero() {
					last = at
				}
				// A line that is no record stays behind the record before it.
				lines = append(lines, numberedLine{Position: last, text: onOneLine(text), number: cmp.Or(numberInFile, number)})
				size += len(text)
			}
		}
		isFull := size >= partLen
		isRest := readErr != nil && len(lines) > 0
		if isFull || isRest {
			part, err := f.writePart(dir, lines)
			if err != nil {
				return parts, err
			}
			parts = append(parts, part)
			lines = lines[:0]
			size = 0
		}
		if errors.Is(readErr, io.EOF) {
			// Most such files have the newest record first, so the last part has the oldest records. A Reader gives
			// records of the same time in the order of the files.
			slices.Reverse(parts)
			return parts, nil
		}
		if readErr != nil {
			return parts, readErr
		}
	}
}

// onOneLine replaces the newlines in JSON, which only stand between its parts, by blanks.
func onOneLine(text []byte) []byte {
	rest := text
	for at := bytes.IndexByte(rest, '\n'); at >= 0; at = bytes.IndexByte(rest, '\n') {
		rest[at] = ' '
		rest = rest[at+1:]
	}
	return text
}

// writePart sorts lines and writes each with its number into a temporary file.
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
