package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"signet/admin/auditor/archive"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/vaultlog"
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
		gaps = append(r.gapsBeforeFirstRecord(rep), slices.DeleteFunc(gaps, reported)...)

		if i := slices.IndexFunc(gaps, r.mayHideMisuse); i >= 0 {
			r.findings.add(&Finding{
				Kind:    NotEvaluated,
				Replica: rep.name,
				Description: fmt.Sprintf(
					"records of %s are missing between %s and %s; provide both logs for that time",
					rep.name, humanize.Time(gaps[i].From), humanize.Time(gaps[i].To)),
			})
		}
	}
}

// gapsBeforeFirstRecord returns the times in which the start of rep may have been lost. A pod that
// started during a gap has no earlier record, so only a silence of Vault's log dates the gap. The
// two logs need not resume together.
func (r *run) gapsBeforeFirstRecord(rep *replica) []logscan.Span {
	if !rep.beginsRunning || rep.provided.OlderRecordsNote == "" {
		return nil
	}
	silences := r.logStats.Silences.Overlapping(logscan.Span{
		From: rep.begin().Add(-deliveryTime),
		To:   rep.begin().Add(-logscan.MaxSilence),
	})
	return slices.DeleteFunc(silences, func(silence logscan.Span) bool {
		return !r.cfg.RequireStarts && !r.cfg.afterPeriod(silence.To)
	})
}

// evaluateRestoredStarts reports the silences that a partial copy of lost lines would hide. A
// replica's start normally shows that nothing is missing before it. A start that had to be restored
// does not, because the loss may have begun under a predecessor whose files are gone.
func (r *run) evaluateRestoredStarts() {
	const reach = 24 * time.Hour // a longer loss leaves a day without files
	var beforeStarts vaultlog.Gaps
	for _, rep := range r.replicas.byName {
		for _, c := range rep.chains {
			if begin := rep.clock.vaultTime(c.From); archive.IsRestored(c.location.File) && !rep.isCommand() {
				beforeStarts = append(beforeStarts, logscan.Span{From: begin.Add(-reach), To: begin})
			}
		}
	}

	// The records count too, because another Vault node can keep Vault's log from falling silent.
	silences := slices.Concat(r.logStats.Silences, r.recordStats.Silences)
	for _, silence := range silences.Overlapping(logscan.Span{From: r.cfg.Since, To: r.cfg.Until}) {
		middle := silence.From.Add(silence.To.Sub(silence.From) / 2)
		// If a replica ran, its records show whether it signed in the silence.
		ran := func(rep *replica) bool {
			return len(rep.origins) > 0 && rep.isUnbrokenAround(middle, 0) && !rep.wasPausedAt(middle)
		}
		if len(beforeStarts.Overlapping(silence)) > 0 && !slices.ContainsFunc(r.replicas.sorted(), ran) {
			r.findings.add(&Finding{
				Kind: NotEvaluated,
				Description: fmt.Sprintf(
					"a log has no lines between %s and %s, before a restored copy begins; restore both logs for that time too, unless no replica ran",
					humanize.Time(silence.From), humanize.Time(silence.To)),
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
