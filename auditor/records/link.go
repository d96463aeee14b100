package records

import (
	"cmp"
	"slices"
	"time"
)

// A Link is a record's place in an unbroken part of a hash chain.
type Link struct {
	segment *segment
	seq     uint64
}

// IsZero reports whether l refers to no record.
func (l Link) IsZero() bool { return l.segment == nil }

// root returns the segment that now holds the record. It shortens the path there, which grows
// with each record if a file is in reverse order.
func (l Link) root() *segment {
	s := l.segment
	for s.joinedTo != nil {
		if next := s.joinedTo.joinedTo; next != nil {
			s.joinedTo = next
		}
		s = s.joinedTo
	}
	return s
}

// At returns the place of the record with the given number in the same part of the chain. Once all
// records have been read, the results for one place are equal.
func (l Link) At(seq uint64) Link { return Link{l.root(), seq} }

// End returns the time at which the record's part of the chain ends, and whether its last record
// shows that the process stopped. If not, later records may have been lost.
func (l Link) End() (at time.Time, stopped bool) {
	last := l.root().last
	return last.at, last.isStop
}

// Vouch notes that Vault's audit log has the record's hash, whoever sent it. That makes the record
// authentic, and with it all earlier records that its hash covers.
func (l Link) Vouch() {
	s := l.root()
	s.vouched = max(s.vouched, l.seq)
}

// IsVouched reports whether Vouch was called for the record or for one whose hash covers it.
func (l Link) IsVouched() bool { return l.mayBeVouched() && !l.root().renumbered }

// mayBeVouched is like IsVouched, but trusts the sequence numbers.
func (l Link) mayBeVouched() bool { return !l.IsZero() && l.seq <= l.root().vouched }

// Attest notes that the replica itself sent the record's hash to Vault. That is more than
// [Link.Vouch] says, because anyone who may sign can put a hash on a request.
func (l Link) Attest() {
	p := l.process()
	p.attested = max(p.attested, l.seq)
}

// IsAttested reports whether Attest was called for a later record of the same process, whose hash
// covers this one. A later process does not count, because it continues whatever is in the file.
func (l Link) IsAttested() bool { return l.seq < l.process().attested && !l.root().renumbered }

// A process is the part of a segment that follows one start record, up to the next. A segment's
// first process holds the records before any start record.
type process struct{ start, attested uint64 } // sequence numbers

// process returns the last process that started before the record. A torn record has the number
// of the start record that replaced it, and so stays with the earlier process.
func (l Link) process() *process {
	all := l.root().processes
	i, _ := slices.BinarySearchFunc(all[1:], l.seq, func(p process, seq uint64) int { return cmp.Compare(p.start, seq) })
	return &all[i]
}

// joinProcesses joins the processes of two adjacent segments.
func joinProcesses(before, after []process) []process {
	last := &before[len(before)-1]
	last.attested = max(last.attested, after[0].attested)
	return append(before, after[1:]...)
}
