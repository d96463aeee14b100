package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"signet/auditor/logscan"
	"signet/internal/humanize"
)

// evaluateGaps reports records that are missing in the period, but have no break dated in it.
// If Vault's log has lost the same hours, nothing else shows the loss.
func (r *run) evaluateGaps() {
	resumes := map[string]time.Time{} // each replica's first break after the period
	for i := range r.breaks {
		p := &r.breaks[i]
		if !r.cfg.afterPeriod(cmp.Or(p.First, p.Time)) {
			continue // it stands for breaks in the period too, so it is a finding
		}
		resumes[p.Replica] = earlier(cmp.Or(resumes[p.Replica], p.Time), p.Time)
	}

	broken := r.findings.counts[DamagedLog]+r.findings.counts[BrokenChain] > 0
	reported := func(gap logscan.Span) bool { return broken && !r.cfg.afterPeriod(gap.To.Add(-logscan.MaxSilence)) }
	for _, rep := range r.replicas.sorted() {
		if len(rep.origins) == 0 {
			continue // a command or the keeper may write nothing for days
		}

		gaps := []logscan.Span{rep.gapBefore(resumes[rep.name])}
		for _, gap := range rep.provided.Gaps { // a torn line may stand in for the break
			gaps = append(gaps, rep.gapBefore(gap.To))
		}
		gaps = slices.DeleteFunc(gaps, reported)

		if i := slices.IndexFunc(gaps, r.mayHideMisuse); i >= 0 {
			r.findings.add(&Finding{
				Kind:    NotEvaluated,
				Replica: rep.name,
				Facts:   logscan.Facts("missing_records", gaps[i].From, gaps[i].To),
				Description: fmt.Sprintf(
					"records of %s are missing between %s and %s; provide both logs for that time",
					rep.name, humanize.Time(gaps[i].From), humanize.TimeWithZone(gaps[i].To)),
			})
		}
	}
}

// mayHideMisuse reports whether a gap in the records leaves the period unproven. It excuses only
// a gap that looks like a shipper's delay: one that begins in the period's last minute, such as at
// 23:59:30, provided that Vault's log covers the period's end and the records can still arrive.
//
// A downtime after which the chain resumes with a break is a gap too, because the missing records
// could be from any time in it.
func (r *run) mayHideMisuse(gap logscan.Span) bool {
	if gap.From.IsZero() || !r.cfg.overlapsPeriod(gap.From, gap.To.Add(-logscan.MaxSilence)) {
		return false
	}
	beforeLastMinute := !r.cfg.afterPeriod(gap.From.Add(logscan.MaxSilence))
	overdue := r.coverage.Records.To.After(gap.To.Add(deliveryTime))
	return beforeLastMinute || overdue || r.logStats.Silences.Contains(r.cfg.Until, 0)
}

// gapBefore returns the time, by Vault's clock, between the break at the given time and the
// record before it. It returns zero if there is no such record.
func (rep *replica) gapBefore(at time.Time) (gap logscan.Span) {
	for _, part := range rep.provided.Unbroken {
		if part.From.Before(at) {
			gap = logscan.Span{From: later(gap.From, rep.clock.vaultTime(part.To)), To: rep.clock.vaultTime(at)}
		}
	}
	return gap
}
