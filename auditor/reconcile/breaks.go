package reconcile

import (
	"cmp"

	"signet/auditor/logscan"
	"signet/auditor/records"
)

func problemFinding(p *records.Problem) *Finding {
	return &Finding{
		Kind:        Kind(p.Kind),
		Time:        p.Time,
		Record:      p.Location.String(),
		Replica:     p.Replica,
		Seq:         p.Seq,
		Facts:       "record_line",
		Description: p.Description,
	}
}

func (r *run) addProblem(p records.Problem) {
	if r.cfg.Listener != nil {
		r.cfg.Listener.Problem(p)
	}
	switch {
	case p.Kind != records.BrokenChain:
		r.findings.add(problemFinding(&p))
	case r.cfg.afterPeriod(p.Time) && len(r.breaks) < maxFindings:
		r.breaks = append(r.breaks, p)
	default:
		r.addBreak(&p)
	}
}

// addBreak reports a break in a hash chain. The break is dated by the record after it, which may
// just miss the period: deleting a record of 23:59:50 can cause a break at 00:00:20. So a break
// soon after the period counts too, unless a verified head or anchor lies in between.
func (r *run) addBreak(p *records.Problem) {
	from := cmp.Or(p.First, p.Time)
	rep := r.replicas.byName[p.Replica]
	// Times alone cannot give the order, because the estimate of the clock skew keeps changing.
	if rep == nil || p.Seq <= rep.confirmedSeq || !rep.isConfirmedBefore(rep.clock.vaultTime(from)) {
		from = from.Add(-logscan.MaxSilence)
	}
	r.findings.addSince(from, problemFinding(p))
}

// evaluateBreaks reports the breaks after the period, which had to wait for the heads and
// anchors, and the reader's doubts. It also makes sure that a gap in the period has a finding,
// because the damage that explains the gap may be dated outside the period.
func (r *run) evaluateBreaks() {
	for i := range r.breaks {
		r.addBreak(&r.breaks[i])
	}
	for i := range r.recordStats.Doubts {
		doubt := &r.recordStats.Doubts[i]
		r.findings.addSince(cmp.Or(doubt.First, doubt.Time), problemFinding(doubt))
	}

	for _, rep := range r.replicas.sorted() {
		for _, gap := range rep.provided.Gaps {
			reported := r.findings.counts[DamagedLog]+r.findings.counts[BrokenChain] > 0
			if r.cfg.inPeriod(gap.To) && !reported && !rep.isCommand() {
				r.findings.add(&Finding{
					Kind:        DamagedLog,
					Time:        gap.To,
					Replica:     rep.name,
					Facts:       logscan.Facts("record_gap", gap.From),
					Description: gap.Description,
				})
			}
		}
	}

	r.evaluateGaps()
}
