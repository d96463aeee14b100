package records

import (
	"bytes"
	"slices"
	"sort"

	"signet/admin/auditor/logscan"
	"signet/audit"
)

// A lookahead lets a record wait for its predecessor. Lines arrive in the order of their times, so
// a record comes too early if it shares its predecessor's time, or if the clock was set back.
type lookahead struct {
	lines   []*parsedLine                // read ahead, and sorted by time
	ready   []*parsedLine                // no longer waiting
	waiting map[audit.Hash][]*parsedLine // has a key for each held record, with its waiting successors
	size    int                          // of the held lines, in bytes
	ended   bool
}

// maxHeld limits the memory of a lookahead, in which each line takes lineSize beside its text.
const maxHeld, lineSize = 16 << 20, 1 << 10

// nextLine returns the next line, or nil at the end. Records that are in order are not copied.
func (r *Reader) nextLine() (line *parsedLine) {
	for a := &r.ahead; ; {
		switch {
		case len(a.ready) > 0:
			line, a.ready = a.ready[0], a.ready[1:]
		case len(a.lines) > 0:
			line, a.lines = a.lines[0], a.lines[1:]
		default:
			if line = r.readLine(); line == nil || !r.mayBeEarly(&line.record) {
				a.ended = false // after a truncated file, the caller may go on to the others
				return line
			}
			line = r.hold(line)
		}
		record := &line.record
		if r.mayBeEarly(record) {
			r.readBeyond(line)
			if others, held := a.waiting[record.prev]; held {
				a.waiting[record.prev] = append(others, line)
				continue
			}
		}
		a.size -= len(record.Text) + lineSize
		for _, hash := range []audit.Hash{record.Hash, record.canonical} {
			a.ready = append(a.ready, a.waiting[hash]...)
			delete(a.waiting, hash)
		}
		record.canonical = audit.Hash{} // isDuplicate must find it unset
		return line
	}
}

// mayBeEarly reports whether record has a predecessor that seems not to have been returned.
func (r *Reader) mayBeEarly(record *Record) bool {
	rep := r.replicas[string(record.Replica)]
	isNext := rep != nil && rep.current != nil && rep.current.last.seq+1 == record.Seq
	return record.prev != audit.Hash{} && !isNext && !r.seen.Has(seenKey(record.prev))
}

// readBeyond reads ahead until it has the predecessor of line, or that must be missing.
func (r *Reader) readBeyond(line *parsedLine) {
	for a := &r.ahead; !a.ended && a.size < maxHeld && r.in.At().Sub(line.at) < logscan.MaxSilence; {
		if _, held := a.waiting[line.record.prev]; held {
			return
		}
		if next := r.readLine(); next != nil {
			i := sort.Search(len(a.lines), func(i int) bool { return a.lines[i].at.After(next.at) })
			a.lines = slices.Insert(a.lines, i, r.hold(next))
		}
	}
}

func (r *Reader) readLine() *parsedLine {
	if r.ahead.ended = r.ahead.ended || !r.in.More(); r.ahead.ended {
		return nil
	}
	line := r.in.Item()
	line.at = r.in.At()
	return line
}

// hold returns a copy of line that remains valid while further lines are read.
func (r *Reader) hold(line *parsedLine) *parsedLine {
	held := new(*line)
	record, waiting := &held.record, r.ahead.waiting
	if line.kind == lineComplete || line.kind == lineAfterTorn {
		record.read(bytes.Clone(record.Text))
		record.Location, record.canonical = line.record.Location, CanonicalHash(record.Text)
		for _, hash := range []audit.Hash{record.Hash, record.canonical} {
			waiting[hash] = slices.Clip(waiting[hash]) // adds the key, unless a duplicate has
		}
	} else {
		*record = Record{Location: record.Location}
	}
	r.ahead.size += len(record.Text) + lineSize
	return held
}
