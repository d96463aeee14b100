package records

import "signet/auditor/logscan"

// checkSegmentOrder notes a possible edit if the segment that was read first is not the oldest.
// Only that segment may lack its predecessor, so an attacker could otherwise hide a gap by
// moving the records after it to the front. See [Summary.Doubts].
func (rep *replicaChains) checkSegmentOrder(first recordRef) {
	for s := range rep.segments {
		if s.first.at.Before(first.at) {
			rep.reader.addDoubt(Problem{
				Location:    first.location,
				Description: rep.OlderRecordsNote + ", although others have an earlier time, so records are missing or the clock was set back; provide the older records",
				Replica:     rep.Name,
				Seq:         first.seq,
				Time:        first.at,
			})
			return
		}
	}
}

const maxSecondOutcomes = 10_000

// secondOutcomes holds the outcome records that were skipped, because their batch already had one.
type secondOutcomes struct {
	kept     []secondOutcome
	overflow logscan.Span // of those beyond maxSecondOutcomes
}

type secondOutcome struct {
	link   Link
	newest bool // when it was read, its hash covered all records of the replica
	doubt  Problem
}

func (s *secondOutcomes) add(rep *replicaChains, r *Record) {
	if len(s.kept) >= maxSecondOutcomes {
		s.overflow.Widen(r.Time)
		return
	}
	newest := len(rep.segments) == 1 && rep.current.hashes.raw == r.Hash
	s.kept = append(s.kept, secondOutcome{r.Link, newest, Problem{
		Location:    r.Location,
		Description: "another record has already given the outcome of this batch, so its tokens may be miscounted",
		Replica:     string(r.Replica),
		Seq:         r.Seq,
		Time:        r.Time,
	}})
}

// checkSecondOutcomes notes a possible edit for each batch that has an authentic second outcome,
// unless that record's hash covers the first outcome. The reader uses only the first outcome, so a
// record that was inserted outside the chain, or at its end, could otherwise replace the real one.
func (r *Reader) checkSecondOutcomes() {
	kept := r.secondOutcomes.kept
	for i := range kept {
		if kept[i].link.mayBeVouched() && !kept[i].newest {
			r.addDoubt(kept[i].doubt)
		}
	}
	if span := r.secondOutcomes.overflow; !span.To.IsZero() {
		r.addDoubt(Problem{
			Location:    kept[len(kept)-1].doubt.Location,
			Description: "too many batches after this record have a second outcome to check them, so their tokens may be miscounted",
			First:       span.From,
			Time:        span.To,
		})
	}
}

func (r *Reader) addDoubt(p Problem) {
	p.Kind = DamagedLog
	r.summary.Doubts = append(r.summary.Doubts, p)
}
