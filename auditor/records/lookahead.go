package records

import (
	"bytes"
	"slices"
	"sort"

	"signet/audit"
	"signet/auditor/logscan"
)

// A lookahead lets a record wait for its predecessor. Lines arrive in the order of their times, so
// a record comes too early if it shares its predecessor's time, or if the clock was set back.
type lookahead struct {
	lines   []*parsedLine                // read ahead, and sorted by time
	ready   []*parsedLine                // no longer waiting
	waiting map[audit.Hash][]*parsedLine // has a key for each held record, with its waiting successors
	size    int                          // of the held lines, in bytes
	ended   bool                         // the input has ended or failed, which the caller learns after the held lines
}

const (
	maxHeld  = 16 << 20 // limits lookahead.size
	lineSize = 1 << 10  // the memory of a held line without its text
)

// nextLine returns the next line, or nil at the end. Records that are in order are not copied.
func (r *Reader) nextLine() *parsedLine {
	a := &r.ahead
	for {
		line := a.take()
		if line == nil {
			line = r.readLine()
			if line == nil {
				a.ended = false // after a truncated file, the caller may continue with the others
				return nil
			}
			if !r.mayBeEarly(&line.record) {
				return line
			}
			line = a.hold(line)
		}

		if !r.mayBeEarly(&line.record) || !r.findPredecessor(line) {
			a.release(&line.record)
			return line
		}
		prev := line.record.prev
		a.waiting[prev] = append(a.waiting[prev], line)
	}
}

// mayBeEarly reports whether record has a predecessor that seems not to have been returned.
func (r *Reader) mayBeEarly(record *Record) bool {
	rep := r.replicas[string(record.Replica)]
	isNext := rep != nil && rep.current != nil && rep.current.last.seq+1 == record.Seq
	return record.prev != audit.Hash{} && !isNext && !r.seen.Has(seenKey(record.prev))
}

// findPredecessor reads ahead until the predecessor of line is held, and reports whether it is.
// It gives up after a minute's worth of lines, because the predecessor may be missing.
func (r *Reader) findPredecessor(line *parsedLine) bool {
	a := &r.ahead
	for {
		if _, held := a.waiting[line.record.prev]; held {
			return true
		}
		if a.ended || a.size >= maxHeld || r.in.At().Sub(line.at) >= logscan.MaxSilence {
			return false
		}
		if next := r.readLine(); next != nil {
			i := sort.Search(len(a.lines), func(i int) bool { return a.lines[i].at.After(next.at) })
			a.lines = slices.Insert(a.lines, i, a.hold(next))
		}
	}
}

// readLine returns the next line of the input, which is valid until the next call, or nil.
func (r *Reader) readLine() *parsedLine {
	if r.ahead.ended || !r.in.More() {
		r.ahead.ended = true
		return nil
	}
	line := r.in.Item()
	line.at = r.in.At()
	return line
}

// hold returns a copy of line that remains valid while further lines are read.
func (a *lookahead) hold(line *parsedLine) *parsedLine {
	held := *line
	record := &held.record
	if line.kind == lineComplete || line.kind == lineAfterTorn {
		record.read(bytes.Clone(record.Text))
		record.canonical = CanonicalHash(record.Text)
		for _, hash := range []audit.Hash{record.Hash, record.canonical} {
			if _, duplicate := a.waiting[hash]; !duplicate {
				a.waiting[hash] = nil
			}
		}
	} else {
		*record = Record{}
	}

	record.Location = line.record.Location
	a.size += len(record.Text) + lineSize
	return &held
}

// take removes and returns the next held line that is not waiting, or nil.
func (a *lookahead) take() (line *parsedLine) {
	switch {
	case len(a.ready) > 0:
		line, a.ready = a.ready[0], a.ready[1:]
	case len(a.lines) > 0:
		line, a.lines = a.lines[0], a.lines[1:]
	}
	return line
}

// release stops holding record, and lets its successors follow it.
func (a *lookahead) release(record *Record) {
	a.size -= len(record.Text) + lineSize
	for _, hash := range []audit.Hash{record.Hash, record.canonical} {
		a.ready = append(a.ready, a.waiting[hash]...)
		delete(a.waiting, hash)
	}
	record.canonical = audit.Hash{} // isDuplicate must find it unset
}
