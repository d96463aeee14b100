package page

import (
	"signet/auditor/ledger"
	"signet/auditor/report"
	"signet/internal/htmlpage"
	"signet/internal/humanize"
)

// sayDays counts the nightly audit's results, and flags the days that are not clean. It reports
// whether a day may be open.
func (s *summary) sayDays() (open bool) {
	d := s.r.Days
	if d == nil {
		return false
	}
	if d.Error != "" {
		s.flag(unproven, "the nightly audit's results could not be read")
		s.say("The nightly audit's results could not be read.")
		return true
	}

	if d.Clean+d.Accepted+d.Open == 0 { // as on the day of the installation
		s.say("The nightly audit has no result for this period.")
		return false
	}

	s.say("Nightly audit: %s, %s accepted and %s open.",
		humanize.Plural(d.Clean, "day clean", "days clean"), humanize.Thousands(d.Accepted), humanize.Thousands(d.Open))
	if d.Misuse > 0 {
		s.flag(serious, "the nightly audit found possible misuse on "+humanize.Plural(d.Misuse, "day", "days"))
	}
	if n := d.Open - d.Misuse; n > 0 {
		s.flag(unproven, humanize.Plural(n, "day is", "days are")+" still open")
	}
	if d.Accepted > 0 {
		s.flag(notable, humanize.Plural(d.Accepted, "day was", "days were")+" accepted")
	}
	return d.Open > 0
}

// dayTable lists the days that are not clean. days may be nil.
func dayTable(days *report.Days) htmlpage.Table {
	t := htmlpage.Table{
		Caption:    "Days that the nightly audit did not find clean",
		Head:       htmlpage.TextColumns("Day", "Result"),
		Note:       `These results remember findings that the logs may no longer show. For details, run "signet audit days --all --max-days 0".`,
		Unscrolled: true,
	}
	if days == nil {
		return t
	}

	if days.Error != "" {
		t.Rows = append(t.Rows, newRow("Every day", withDetails(colored("warn", "Unreadable"), days.Error)))
	}
	for _, d := range days.NotClean {
		t.Rows = append(t.Rows, newRow(d.Date, withDetails(dayResult(d), d.Found...)))
	}
	return t
}

func dayResult(d report.DayResult) htmlpage.Field {
	switch {
	case d.Misuse:
		return withDetails(colored("bad", "Open"), capitalized(d.Reason))
	case d.State == ledger.Open:
		return withDetails(colored("warn", "Open"), capitalized(d.Reason))
	}
	result := colored("warn", "Accepted")
	for _, a := range d.Acceptances {
		result = withDetails(result, "Accepted by: "+a.By, "Reason: "+a.Reason)
	}
	return result
}
