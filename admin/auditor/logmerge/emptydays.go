package logmerge

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/admin/auditor/vaultlog"
	"signet/internal/humanize"
)

// This file decides whether a day without files leaves an audit incomplete. Its terms:
//
//   - An empty day is one for which the archive has no file of Vault's log, or none of the records.
//   - A silence is a time longer than [logscan.MaxSilence] in which a log has no line in any file.
//   - A gap is a silence that overlaps an empty day, or a part of that day which the log, or the
//     replicas' hash chains, do not reach.
//   - The slack is how far a log may fall short of either end of the period.
//
// For example, the collector is down from Friday 20:00 until Sunday 09:00, so Saturday is an empty
// day. If the shippers have queued every line, Sunday's files hold Saturday's lines. Neither log then
// has a silence, and Saturday is complete. If a queue overflowed on Saturday at 15:00, its log is
// silent from then until Sunday 09:00. That is a gap, so Saturday is inconclusive.
//
// The audit of Friday ends as Saturday begins. Saturday's missing files matter to it only if they
// could hold some of Friday's lines: if a log fell silent before midnight, less the slack, or the
// replicas' chains end before then.

// Silences holds the times longer than [logscan.MaxSilence] in which each log has no line.
type Silences struct {
	Log, Records vaultlog.Gaps
	// ShutDown explains a silence at the period's end: the last replicas had recorded their stop.
	ShutDown bool
}

// GapsOn describes the gaps that each log has on the emptyDays of a period. A day without a gap is
// complete, because after an outage a shipper may file lines under the day of their arrival.
//
// An unbroken hash chain is not enough. A stopped replica has one for any number of days, and
// another Vault node can keep Vault's log from falling silent.
//
// The audit's stored results hold a hash of these messages, so rewording one reopens accepted days.
func (c *Coverage) GapsOn(emptyDays []time.Time, silences Silences, period logscan.Span, slack time.Duration, now time.Time) []string {
	end := endOf(period, now)
	days := c.daysThatMatter(emptyDays, silences, period, slack, now)
	var inLog, inRecords []logscan.Span
	for _, day := range days {
		span := logscan.Span{From: latest(day, period.From), To: earliest(day.AddDate(0, 0, 1), end)}
		span.From = earliest(span.From, end.Add(-2*slack)) // the day may begin as the period ends

		inLog = append(inLog, gapsIn(span, c.Log, silences.Log)...)
		gaps := gapsIn(span, c.Records, silences.Records)
		// The records of commands can fill a silence, but belong to no replica's chain.
		if until := c.recordedUntil(span.From, logscan.MaxSilence); len(gaps) == 0 && until.Before(span.To) {
			gaps = append(gaps, logscan.Span{From: until, To: span.To})
		}
		inRecords = append(inRecords, gaps...)
	}
	return slices.Concat(describeGaps(vaultLogName, inLog, days, end), describeGaps(recordsName, inRecords, days, end))
}

// daysThatMatter returns, in order, those days without files that could leave the period unproven.
func (c *Coverage) daysThatMatter(emptyDays []time.Time, silences Silences, period logscan.Span, slack time.Duration, now time.Time) (days []time.Time) {
	end := endOf(period, now)
	// A day that begins as the period ends matters only if the gap begins within the period.
	silent := !silences.ShutDown && slices.ContainsFunc(slices.Concat(silences.Log, silences.Records), func(s logscan.Span) bool {
		return s.From.Add(slack).Before(end) && s.To.After(end)
	})
	reachesEnd := !silent && !c.recordedUntil(end.Add(-2*slack), slack).Add(slack).Before(end)

	reported := c.shortfalls(cmp.Or(period.From, period.To), cmp.Or(period.To, period.From), slack)
	for _, day := range emptyDays {
		// A log that starts late already has a message, with advice for a new installation.
		beforeLog := slices.ContainsFunc(reported, func(s shortfall) bool { return s.atStart && day.Before(s.edge) })
		if !beforeLog && (day.Add(slack).Before(end) || !reachesEnd) {
			days = append(days, day)
		}
	}

	slices.SortFunc(days, time.Time.Compare)
	return slices.CompactFunc(days, time.Time.Equal)
}

// gapsIn returns a log's silences that overlap span, and the parts of span that it does not cover.
func gapsIn(span, covered logscan.Span, silences vaultlog.Gaps) []logscan.Span {
	gaps := silences.Overlapping(span)
	if covered.From.After(span.From) {
		gaps = append(gaps, logscan.Span{From: span.From, To: covered.From})
	}
	if covered.To.Before(span.To) {
		gaps = append(gaps, logscan.Span{From: cmp.Or(covered.To, span.From), To: records.Forever})
	}
	return gaps
}

// describeGaps returns one message for a log, or none if it has no gaps. It names the longest, so
// that a short gap with a known cause masks no other.
func describeGaps(log string, gaps []logscan.Span, days []time.Time, end time.Time) []string {
	const maxNamed = 3
	if len(gaps) == 0 {
		return nil
	}

	for i := range gaps {
		gaps[i].To = earliest(gaps[i].To, end) // later lines must not change the message, and with it the day's ID
	}
	gaps = slices.Compact(gaps) // one gap can span several days
	slices.SortStableFunc(gaps, func(a, b logscan.Span) int { return cmp.Compare(b.To.Sub(b.From), a.To.Sub(a.From)) })

	var times []string
	for _, gap := range gaps[:min(len(gaps), maxNamed)] {
		times = append(times, "between "+humanize.Time(gap.From)+" and "+humanize.Time(gap.To))
	}
	if more := len(gaps) - maxNamed; more > 0 {
		times = append(times, "in "+humanize.Plural(more, "shorter gap", "shorter gaps"))
	}

	const remedy = "; wait for the shipper, or copy those lines from their source (docs/operations.md#signetreconcilefailed)"
	return []string{log + " has no lines " + strings.Join(times, ", or ") + ", and " + describeEmptyDays(days) + remedy}
}

func describeEmptyDays(days []time.Time) string {
	var dates []string
	for _, day := range days {
		dates = append(dates, day.Format(time.DateOnly))
	}
	return "files are missing for " + strings.Join(dates, ", ")
}

// endOf returns the end of a period, which is now at the latest.
func endOf(period logscan.Span, now time.Time) time.Time {
	return earliest(cmp.Or(period.To, now), now)
}

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
