package logmerge

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"signet/auditor/logscan"
)

// daysThatMatter returns, in order, those days without files that could leave the period unproven.
func (c *Coverage) daysThatMatter(emptyDays []time.Time, period logscan.Span, slack time.Duration, now time.Time) (days []time.Time) {
	end := endOf(period, now)
	// A day that begins as the period ends matters only if the chains end before then.
	reachesEnd := !c.recordedUntil(end.Add(-2*slack), slack).Add(slack).Before(end)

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
