package revocationlog

import (
	"context"
	"fmt"
	"maps"
	"time"
)

// A revision names the content of a segment.
type revision struct {
	log      string
	mergedAt int64 // 0 for a frozen segment
}

// revisions holds, by number, the revision in which each segment was last read.
type revisions map[int64]revision

// outdated returns the numbers of head's segments that must be read, the highest first. It forgets
// the segments that head lacks, because a restored log uses their numbers again.
func (r revisions) outdated(head *segment) (numbers []int64) {
	maps.DeleteFunc(r, func(number int64, _ revision) bool { return number < head.First || number >= head.Number })
	for number := head.Number - 1; number >= head.First; number-- {
		if r[number] != head.revisionOf(number) {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// A Reader returns the log's unexpired entries in passes. The first pass has all of them, and each
// later one has the parts of the log that have changed. A Reader is not safe for concurrent use.
type Reader struct {
	log  *Log
	read revisions

	head *segment // of the current pass
	due  []int64  // the numbers of its remaining segments
	tag  string   // of the last write in the last head that was returned
}

// NewReader returns a Reader that has read nothing.
func (l *Log) NewReader() *Reader { return &Reader{log: l, read: revisions{}} }

// Next returns the entries of at most one segment, and reports whether the pass has more. A pass
// begins with [Log.Head], whose entries come with the first segment's. After an error, a new pass
// continues with the segments that are still unread.
func (r *Reader) Next(ctx context.Context) (entries []Entry, more bool, err error) {
	if len(r.due) == 0 {
		r.head = r.log.Head().segment
		r.due = r.read.outdated(r.head)
	}

	if len(r.due) > 0 {
		number := r.due[0]
		s, err := r.log.loadFull(ctx, r.head, number)
		if err != nil {
			r.due = nil
			return nil, false, fmt.Errorf("reading the revocation log: %w", err)
		}
		entries = r.log.unexpired(s)
		r.due, r.read[number] = r.due[1:], r.head.revisionOf(number)
	}

	if writes := r.head.Writes; len(writes) > 0 && writes[len(writes)-1].Tag != r.tag {
		r.tag = writes[len(writes)-1].Tag
		entries = append(entries, r.log.unexpired(r.head)...)
	}
	return entries, len(r.due) > 0, nil
}

// unexpired returns the entries of s that still matter, with their TTLs.
func (l *Log) unexpired(s *segment) (entries []Entry) {
	earliest, _ := l.clocks()
	for _, w := range s.Writes {
		for _, e := range w.Entries {
			if e.TTL = time.Unix(e.expires, 0).Sub(earliest); e.TTL > 0 {
				entries = append(entries, e)
			}
		}
	}
	return entries
}
