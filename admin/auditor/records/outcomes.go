package records

// A secondOutcome is an outcome record that was skipped, because its batch already had one.
type secondOutcome struct {
	link    Link
	problem Problem
}

// addSecondOutcome saves a record for evaluateSecondOutcomes, or reports it immediately if
// there are too many.
func (r *Reader) addSecondOutcome(record *Record) {
	p := Problem{
		Kind:        DamagedLog,
		Location:    record.Location,
		Description: "another record has already given the outcome of this batch, so its tokens may be miscounted",
		Replica:     string(record.Replica),
		Seq:         record.Seq,
		Time:        record.Time,
		Uncertain:   true,
	}
	if len(r.secondOutcomes) >= maxSegments {
		r.onProblem(p)
		return
	}
	r.secondOutcomes = append(r.secondOutcomes, secondOutcome{record.Link, p})
}

// evaluateSecondOutcomes reports the skipped outcomes that are authentic, unless the replica has
// only one unbroken chain. Otherwise a record beside the chain could override one in it.
func (r *Reader) evaluateSecondOutcomes() {
	for i := range r.secondOutcomes {
		second := &r.secondOutcomes[i]
		if second.link.mayBeVouched() && len(r.replicas[second.problem.Replica].segments) > 1 {
			r.onProblem(second.problem)
		}
	}
}
