package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/internal/humanize"
)

// This file enforces one rule: at every time in the audit period, some replica must have been
// running. Only a running replica's canaries show that Vault's log was arriving, so a time without
// one looks the same as a loss of both logs. So does a time in which Vault's log has none of them.
// Records that are missing within an uptime break the hash chain, and are left to breaks.go and
// gaps.go.

const (
	oneDay = 24 * time.Hour

	// maxRestart is how long it may take from a recorded stop to the next recorded start.
	maxRestart = 10 * time.Minute
	// maxQuiet is how long a replica may go without a record and still count as running.
	maxQuiet = oneDay

	// gapPrefix begins the ID of a time without a replica. Accept files hold it.
	gapPrefix = "gap:"
)

// An uptime spans the records of one process.
type uptime struct {
	logscan.Span

	started, stopped bool // whether its first record is a start, and its last a stop
	// recordsIntents is set if the process's release writes an intent record for a derivation.
	recordsIntents bool
}

// addUptime extends the replica's last uptime to r, or begins another.
func (rep *replica) addUptime(r *records.Record) {
	started := r.Event == audit.EventStart
	if n := len(rep.uptimes); n == 0 || started || r.Time.Sub(rep.uptimes[n-1].To) >= maxQuiet {
		rep.uptimes = append(rep.uptimes, uptime{started: started})
	}

	last := &rep.uptimes[len(rep.uptimes)-1]
	if !r.Time.Before(last.To) {
		last.stopped = r.Event == audit.EventStop
	}
	last.Widen(r.Time)
}

// addFailure notes that Vault did not sign a batch at the given time, by Vault's clock.
func (rs *replicas) addFailure(at time.Time) {
	if n := len(rs.failures); n == 0 || at.Sub(rs.failures[n-1].To).Abs() > maxRestart {
		rs.failures = append(rs.failures, logscan.Span{})
	}
	rs.failures[len(rs.failures)-1].Widen(at)
}

// uptimes returns the uptimes of the replicas that sign, in order, and the span of all replicas'
// records. Both are by Vault's clock. A keeper's uptime does not count, because it has no canaries.
func (rs *replicas) uptimes() (signing []uptime, recorded logscan.Span) {
	for _, rep := range rs.sorted() {
		if rep.isCommand() {
			continue
		}
		for _, u := range rep.uptimes {
			u.Span = logscan.Span{From: rep.clock.vaultTime(u.From), To: rep.clock.vaultTime(u.To)}
			recorded.Widen(u.From)
			recorded.Widen(u.To)
			if len(rep.origins) > 0 {
				signing = append(signing, u)
			}
		}
	}
	slices.SortStableFunc(signing, func(a, b uptime) int { return a.From.Compare(b.From) })
	return signing, recorded
}

// evaluateDowntime reports the times in the period at which no replica is known to have run.
func (r *run) evaluateDowntime() {
	all, recorded := r.replicas.uptimes()
	log, slack := r.coverage.Log, r.cfg.slack()
	period := logscan.Span{
		From: cmp.Or(r.cfg.Since, later(log.From, recorded.From)),
		To:   cmp.Or(r.cfg.Until, earlier(log.To, recorded.To)),
	}

	// If the records do not reach an end of the period, checkCoverage has reported that.
	var last uptime
	if !recorded.From.IsZero() && !recorded.From.After(period.From.Add(slack)) {
		last.To = period.From
	}
	if len(all) > 0 && all[0].From.Before(last.To) {
		last = all[0] // so that the first gap does not depend on where the period begins
	}
	if !recorded.To.Before(period.To.Add(-slack)) {
		all = append(all, uptime{Span: logscan.Span{From: period.To, To: period.To}})
	}

	var gaps []logscan.Span
	for _, next := range all {
		allowed := slack
		if last.stopped && next.started {
			allowed = max(slack, maxRestart)
		}
		if !last.To.IsZero() && next.From.Sub(last.To) > allowed {
			gaps = append(gaps, logscan.Span{From: last.To, To: next.From})
		}
		if !next.To.Before(last.To) {
			last = next
		}
	}

	for _, gap := range gaps {
		for _, part := range splitByDay(gap, period) {
			r.addGap(part, period, "no replica is known to have run between "+humanize.Time(part.From)+" and "+humanize.TimeWithZone(part.To)+
				", so both logs may have lost that time; restore the lost lines (docs/operate/alerts.md#signetreconcilefailed), or accept the gap if Signet was down")
		}
	}
	r.evaluateSilences(gaps, period)
}

// evaluateSilences reports the times in the period at which Vault's log has no entries although a
// replica ran. It excuses a restart, and what looks like a suspended host: less than maxQuiet without
// repeated failures to sign, on a day that has its files. evaluateUnsigned reports issued tokens.
func (r *run) evaluateSilences(downtimes []logscan.Span, period logscan.Span) {
	slack := r.cfg.slack()
	for _, silence := range r.logStats.Silences {
		length := silence.To.Sub(silence.From)
		if length <= max(slack, maxRestart) {
			continue
		}
		failing := slices.ContainsFunc(r.replicas.failures, func(failures logscan.Span) bool {
			both := overlap(failures, silence)
			return both.To.Sub(both.From) > slack
		})
		suspended := length < maxQuiet && !failing

		for _, part := range splitByDay(silence, period) {
			if suspended && !slices.ContainsFunc(r.cfg.EmptyDays, part.From.Truncate(oneDay).Equal) {
				continue
			}

			within := overlap(part, period)
			unreported := within.To.Sub(within.From)
			for _, downtime := range downtimes {
				both := overlap(within, downtime)
				unreported -= max(0, both.To.Sub(both.From))
			}
			if unreported > slack {
				r.addGap(part, period, "Vault's audit log has no entries between "+humanize.Time(part.From)+" and "+humanize.TimeWithZone(part.To)+
					", although a replica ran; restore the lost lines (docs/operate/alerts.md#signetreconcilefailed), or accept the gap if Vault was down")
			}
		}
	}
}

// splitByDay returns each day's part of gap that overlaps the period. A part has its times regardless
// of the period, so that the nightly job and the monthly report agree on its ID.
func splitByDay(gap, period logscan.Span) (parts []logscan.Span) {
	within := overlap(gap, period)
	for from := within.From; from.Before(within.To); from = from.Truncate(oneDay).Add(oneDay) {
		day := from.Truncate(oneDay)
		parts = append(parts, overlap(gap, logscan.Span{From: day, To: day.Add(oneDay)}))
	}
	return parts
}

// addGap reports a part that splitByDay returned.
func (r *run) addGap(part, period logscan.Span, description string) {
	day := part.From.UTC().Truncate(oneDay)
	timeOfDay := func(at time.Time) string {
		return fmt.Sprintf("%02d:%02d", at.Sub(day)/time.Hour, at.Sub(day)%time.Hour/time.Minute)
	}
	r.findings.keep(&Finding{
		Kind:        NotEvaluated,
		Time:        later(part.From, period.From),
		RequestID:   gapPrefix + day.Format(time.DateOnly) + "T" + timeOfDay(part.From) + "-" + timeOfDay(part.To),
		Description: description,
	})
}

func overlap(a, b logscan.Span) logscan.Span {
	return logscan.Span{From: later(a.From, b.From), To: earlier(a.To, b.To)}
}
