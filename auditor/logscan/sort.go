package logscan

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"
)

// A Position is a record's sort key. It is zero for a line that is not a record.
type Position struct {
	At     time.Time
	Number uint64 // sequence number, if any; breaks ties
	Writer string // identifies the sequence that Number belongs to
}

func (p Position) compare(q Position) int {
	return cmp.Or(p.At.Compare(q.At), cmp.Compare(p.Number, q.Number))
}

// An order follows the records of a file, and decides which are late and must be moved. A record
// is late if the file has a newer one before it, by [Position]: of 12:00, 12:30 and 12:10, the
// third is late. There are two exceptions:
//
//   - Another writer's record may be newer by up to maxReorder.
//   - A record never counts as older than the one whose chain it continues. If a clock is set back,
//     and record 7 at 12:30 is followed by record 8 at 12:10, both count as 12:30.
type order struct {
	format       *Format
	last, newest Position
	late         bool // whether last is late
	byWriter     map[string]*writerOrder
}

type writerOrder struct {
	last, newest Position
	text         []byte // of last, if it is numbered
}

func newOrder(format *Format) *order {
	return &order{format: format, byWriter: map[string]*writerOrder{}}
}

// add adds the next record. Text without a time stays with the preceding record.
func (o *order) add(text []byte) {
	if hasTooManyValues(text) { // a Reader reports it
		return
	}
	p := o.format.PositionOf(text)
	if !Plausible(p.At) {
		return
	}

	w := o.byWriter[p.Writer]
	if w == nil {
		w = &writerOrder{}
		o.byWriter[p.Writer] = w
	}

	if p.Number == w.last.Number+1 && p.At.Before(w.last.At) {
		// A small step back is normal, because a writer reads its clock before it waits for its
		// turn. After a larger one, only the hash shows that the chain continues, because an earlier
		// process may have used the same numbers.
		if w.last.At.Sub(p.At) < time.Second || o.format.Follows(text, w.text) {
			p.At = w.last.At
		}
	}

	o.last, w.last = p, p
	if p.Number > 0 { // only numbered records are chained
		w.text = append(w.text[:0], text...)
	}
	o.late = p.compare(w.newest) < 0 || o.newest.At.Sub(p.At) > maxReorder
	if !o.late {
		w.newest = p
	}
	if p.compare(o.newest) >= 0 {
		o.newest = p
	}
}

// maxReorder is how late a record may be because several threads or replicas write to a file.
const maxReorder = 10 * time.Second

// inspect sets f.first from head, which holds the first bytes of the file. It reports whether
// concurrent writers can explain the late records there. Exports from log stores are usually
// reversed or unordered.
func (f *file) inspect(head []byte, format *Format) (inOrder bool) {
	o := newOrder(format)
	u := unwrapper{isRecord: format.IsRecord}
	for line := range bytes.Lines(head) {
		_, text := f.cutNumber(bytes.TrimSuffix(line, newline))
		for _, record := range u.read(text).records {
			o.add(record)
			f.first = cmp.Or(f.first, o.last.At)
			outOfSequence := o.last.Writer == o.newest.Writer && o.last.Number < o.newest.Number
			if outOfSequence || o.newest.At.Sub(o.last.At) > maxReorder {
				return false
			}
		}
	}
	return !o.last.At.Before(f.first)
}

// cutNumber splits a line into its line number prefix and the remaining text. If the file's
// lines are not numbered, it returns zero and the unchanged line.
func (f *file) cutNumber(line []byte) (number int, rest []byte) {
	if !f.numbered {
		return 0, line
	}
	digits, rest, _ := bytes.Cut(line, []byte{' '})
	return Text(digits).Int(), rest
}

const (
	partLen      = 32 << 20 // the number of bytes to sort in memory at a time
	lineOverhead = 80       // the size of a numberedLine without its text
)

type numberedLine struct {
	Position
	text   []byte
	number int // line number in the original file
}

// SortLate sorts every file, whereas [Open] sorts only those that begin out of order. A pipe or
// a file that cannot be sorted stays as it is, so fs remains usable after an error.
func (fs *Files) SortLate(ctx context.Context) (err error) {
	var done atomic.Int64
	total := fs.Size()
	for _, f := range fs.files {
		if f.sorted || f.pipe != nil {
			continue
		}
		if sortErr := fs.sort(f, &done, ctx.Err); sortErr != nil {
			err = fmt.Errorf("sorting %s: %w", f.name, sortErr)
		}
		if fs.progress != nil {
			fs.progress(done.Load(), total)
		}
	}
	slices.SortStableFunc(fs.files, func(a, b *file) int { return a.first.Compare(b.first) })
	return err
}

// sort moves the late lines of f to sorted parts, which a [Reader] merges with the rest. Only those
// lines are copied, because a job's temporary directory may be small, or count as its memory.
// It stops, and leaves f as it is, once canceled returns an error.
func (fs *Files) sort(f *file, done *atomic.Int64, canceled func() error) error {
	in, err := f.reader(bufferLen, done, &fs.format)
	if err != nil {
		return err
	}

	late := lateLines{order: newOrder(&fs.format)}
	u := unwrapper{isRecord: fs.format.IsRecord}
	var (
		line  []byte
		parts []*file
		moved lineSet
	)

	for number, ended := 1, false; !ended; number++ {
		var tooLong bool
		line, tooLong, err = appendLine(line[:0], in, MaxLine, func() {})
		ended = errors.Is(err, io.EOF)
		if err := cmp.Or(err, canceled()); err != nil && !ended {
			return err
		}

		numberInFile, text := f.cutNumber(bytes.TrimSuffix(line, newline))
		// An oversized line stays in place, where a Reader reports it.
		if !tooLong && late.add(textsToSort(&u, text), cmp.Or(numberInFile, number)) {
			moved.add(number)
		}

		if late.size >= partLen || (ended && late.size > 0) {
			part, err := fs.sorted.write(f, late.lines)
			if err != nil {
				return err
			}
			parts = append(parts, part)
			late.lines, late.size = nil, 0
		}
	}

	f.moved, f.sorted = moved, true
	fs.files = append(fs.files, parts...)
	return nil
}

// lateLines collects the late lines of a file.
type lateLines struct {
	order *order
	lines []numberedLine
	size  int // of lines, in bytes
}

// add takes the texts of the next line, and reports whether any is late. If so, it keeps a copy of
// them all, because a line can only be moved as a whole.
func (l *lateLines) add(texts [][]byte, number int) (late bool) {
	start := len(l.lines)
	for _, text := range texts {
		l.order.add(text)
		late = late || l.order.late
		l.lines = append(l.lines, numberedLine{Position: l.order.last, text: text, number: number})
	}
	if !late {
		l.lines = l.lines[:start]
		return false
	}
	for i, text := range texts {
		l.lines[start+i].text = replaceNewlines(bytes.Clone(text))
		l.size += len(text) + lineOverhead
	}
	return true
}

// A lineSet has one bit for each line number.
type lineSet []byte

func (s *lineSet) add(n int) {
	*s = append(*s, make([]byte, max(0, n/8+1-len(*s)))...)
	(*s)[n/8] |= 1 << (n % 8)
}

func (s *lineSet) has(n int) bool { return n/8 < len(*s) && (*s)[n/8]&(1<<(n%8)) != 0 }

// textsToSort returns the records that line completes. It returns the line itself if that has NUL
// bytes or is no part of a record, so that a [Reader] still sees it.
func textsToSort(u *unwrapper, line []byte) [][]byte {
	found := u.read(line)
	if found.overLimit {
		return nil // the line stays in place, where a Reader also has its earlier fragments
	}
	hasGap := bytes.IndexByte(line, 0) >= 0
	unrecognized := len(found.records) == 0 && !found.isFragment && len(line) > 0
	if hasGap || unrecognized {
		return [][]byte{line}
	}
	return found.records
}

// replaceNewlines replaces the newlines in text with spaces, in place. This is safe for
// JSON, in which newlines occur only between tokens.
func replaceNewlines(text []byte) []byte {
	rest := text
	for at := bytes.IndexByte(rest, '\n'); at >= 0; at = bytes.IndexByte(rest, '\n') {
		rest[at] = ' '
		rest = rest[at+1:]
	}
	return text
}

// A partStore holds all sorted parts of a log in one temporary file, so that they need only one
// descriptor.
type partStore struct {
	dir    string
	handle *os.File // nil until the first part is written
	out    *bufio.Writer
	size   int64
}

// write sorts lines of f and appends them as a part, prefixing each with its original line
// number.
func (s *partStore) write(f *file, lines []numberedLine) (*file, error) {
	slices.SortStableFunc(lines, func(a, b numberedLine) int { return a.compare(b.Position) })
	if s.handle == nil {
		handle, err := tempFile(s.dir)
		if err != nil {
			return nil, err
		}
		s.handle, s.out = handle, bufio.NewWriterSize(handle, bufferLen)
	}

	part := &file{name: f.name, first: lines[0].At, numbered: true, sorted: true, isPart: true}
	for _, line := range lines {
		n, _ := fmt.Fprintf(s.out, "%d %s\n", line.number, line.text) // Flush returns the error
		part.size += int64(n)
	}
	part.data = io.NewSectionReader(s.handle, s.size, part.size)
	s.size += part.size
	return part, s.out.Flush()
}
