package logscan

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"sync/atomic"
	"time"
)

// SortLate puts records that arrived late, as after a log shipper's retry, back in order. [Open]
// notices them only near the start of a file. The format must have NumberOf.
//
// A file that cannot be sorted stays as it is, so fs remains usable after an error.
func (fs *Files) SortLate(ctx context.Context) (err error) {
	var allParts []*file
	var done atomic.Int64
	total := fs.Size()
	for _, f := range fs.files {
		if !f.exceedsHead || f.pipe != nil {
			continue
		}
		if f.hasLateRecord(ctx, &fs.format, &done) {
			parts, moveErr := f.moveLate(&fs.sorted, &fs.format)
			if moveErr != nil {
				err = fmt.Errorf("sorting %s: %w", f.name, moveErr)
			}
			allParts = append(allParts, parts...)
		}
		if fs.progress != nil {
			fs.progress(done.Load(), total)
		}
	}
	fs.files = append(fs.files, allParts...)
	slices.SortStableFunc(fs.files, func(a, b *file) int { return a.first.Compare(b.first) })
	return err
}

// latePartLen is like partLen, but smaller, because few of these parts are read at once.
const latePartLen = 16 << 20

// moveLate copies the late lines of f to sorted parts, and sets f.moved. It leaves the other lines
// in place, because a job's temporary directory may be small, or count as its memory.
func (f *file) moveLate(store *partStore, format *Format) (parts []*file, err error) {
	in, err := f.reader(bufferLen, new(atomic.Int64), format)
	if err != nil {
		return nil, err
	}
	var (
		lines []numberedLine
		size  int
		order arrivalOrder
		moved lineRanges
	)
	u := unwrapper{isRecord: format.IsRecord}
	for number, ended := 1, false; !ended; number++ {
		line, tooLong, err := appendLine(nil, in)
		if tooLong {
			line = nil // it stays in place, where a Reader reports it
		}
		if ended = errors.Is(err, io.EOF); err != nil && !ended {
			return nil, err
		}
		numberInFile, text := f.cutNumber(bytes.TrimSuffix(line, newline))
		late, err := order.addLine(u.read(text).records, cmp.Or(numberInFile, number), format)
		if err != nil {
			return nil, err
		}
		if len(late) > 0 {
			moved.add(number)
			lines = append(lines, late...)
		}
		for _, l := range late {
			size += len(l.text)
		}
		if size >= latePartLen || (ended && size > 0) {
			part, err := store.write(f, lines)
			if err != nil {
				return nil, err
			}
			parts = append(parts, part)
			lines, size = lines[:0], 0
		}
	}
	f.moved = moved
	return parts, nil
}

// ErrUnreliableTimes reports that a file's times cannot tell where its late records belong.
var ErrUnreliableTimes = errors.New("the file has several writers, or its writer's clock was set back")

// An arrivalOrder follows the records of a file.
type arrivalOrder struct{ last, newest Position }

// addLine adds the records of a line. If any is late, it returns them all, because a line can only
// be moved as a whole.
func (o *arrivalOrder) addLine(records [][]byte, number int, format *Format) (all []numberedLine, err error) {
	anyLate := false
	for _, record := range records {
		if err := o.add(format.PositionOf(record)); err != nil {
			return nil, err
		}
		anyLate = anyLate || o.isLate()
		all = append(all, numberedLine{Position: o.last, text: replaceNewlines(record), number: number})
	}
	if !anyLate {
		return nil, nil
	}
	return all, nil
}

// add adds the next record. It fails unless all times come from one steady clock, because the
// order of the file is otherwise the better evidence.
func (o *arrivalOrder) add(p Position) error {
	const maxWait = time.Second // a writer reads its clock before it waits for its turn
	if p.At.IsZero() {
		return nil // a torn record stays with the preceding one
	}
	if !o.last.At.IsZero() && p.Writer != o.last.Writer {
		return ErrUnreliableTimes
	}
	if p.Number == o.last.Number+1 && p.At.Before(o.last.At) {
		if o.last.At.Sub(p.At) > maxWait {
			return ErrUnreliableTimes
		}
		p.At = o.last.At
	}
	o.last = p
	if !o.isLate() {
		o.newest = p
	}
	return nil
}

// isLate reports whether the last record follows a newer one.
func (o *arrivalOrder) isLate() bool { return o.last.compare(o.newest) < 0 }

// lineRanges is a set of line numbers, which must be added in ascending order.
type lineRanges []lineRange

type lineRange struct{ first, last int }

func (r *lineRanges) add(number int) {
	if n := len(*r); n > 0 && (*r)[n-1].last == number-1 {
		(*r)[n-1].last = number
		return
	}
	*r = append(*r, lineRange{first: number, last: number})
}

func (r *lineRanges) contains(number int) bool {
	i := sort.Search(len(*r), func(i int) bool { return (*r)[i].last >= number })
	return i < len(*r) && (*r)[i].first <= number
}
