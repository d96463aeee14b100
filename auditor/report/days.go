package report

import (
	"slices"

	"signet/auditor/ledger"
	"signet/auditor/reconcile"
)

// Days summarizes the results that `signet audit days` has kept for the reporting period. They
// remember findings whose lines have since been removed from the logs.
type Days struct {
	Clean    int `json:"clean"`
	Accepted int `json:"accepted"`
	Open     int `json:"open"`
	// Misuse is the number of open days that have shown misuse.
	Misuse int `json:"misuse"`
	// Unproven is the number of other open days whose last check was inconclusive or failed.
	Unproven int `json:"-"`
	// NotClean lists the open and accepted days, oldest first.
	NotClean []DayResult `json:"not_clean"`
	// Error says why no result could be read.
	Error string `json:"error,omitempty"`
}

// A DayResult is an open or accepted day.
type DayResult struct {
	Date  string       `json:"date"`
	State ledger.State `json:"state"`
	// Misuse and Reason are set only for an open day, and Acceptances for an accepted day.
	Misuse      bool                `json:"misuse,omitempty"`
	Reason      string              `json:"reason,omitempty"`
	Acceptances []ledger.Acceptance `json:"acceptances,omitempty"`
	// Found says what the day had shown, because the logs may no longer show it.
	Found []string `json:"-"`
}

// SetDays adds the days that overlap the reporting period. It takes the results of [ledger.Load].
func (r *Report) SetDays(days []*ledger.Day, err error) {
	r.Days = &Days{NotClean: []DayResult{}}
	if err != nil {
		r.Days.Error = err.Error()
		return
	}
	for _, d := range days {
		if d.End().After(r.From) && (r.To.IsZero() || d.From.Before(r.To)) {
			r.Days.add(d)
		}
	}
}

func (s *Days) add(d *ledger.Day) {
	day := DayResult{Date: d.Date(), State: d.State, Found: foundOn(d)}
	switch d.State {
	case ledger.Clean:
		s.Clean++
		return
	case ledger.Accepted:
		s.Accepted++
		day.Acceptances = d.Approvals()
	case ledger.Open:
		s.Open++
		day.Misuse, day.Reason = d.HasMisuse(), d.WhyOpen()
		if !day.Misuse && (d.Verdict == reconcile.Inconclusive || d.Error != "") {
			s.Unproven++
		}
	}
	if day.Misuse {
		s.Misuse++
	}
	s.NotClean = append(s.NotClean, day)
}

// foundOn describes the day's first few distinct findings, and what became of their requests.
func foundOn(d *ledger.Day) (lines []string) {
	const maxFound = 5
	for _, f := range slices.Concat(d.Findings, d.EarlierInBrief()) {
		line := "Found: " + f.Description
		if f.Who != "" {
			line += " (" + f.Who + ")"
		}

		if slices.Contains(lines, line) {
			continue
		}
		if len(lines) == maxFound {
			lines = append(lines, "Further findings are not shown here.")
			break
		}
		lines = append(lines, line)
	}

	for _, line := range d.Recheck {
		lines = append(lines, "At the last check: "+line)
	}
	return lines
}
