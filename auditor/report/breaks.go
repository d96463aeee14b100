package report

import (
	"cmp"
	"slices"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/internal/humanize"
)

// Breaks lists the breaks in the hash chains of the issuance records.
type Breaks struct {
	Count  int     `json:"count"`
	Listed []Break `json:"listed"` // limited to the first maxBreaks breaks
}

// A Break describes a point at which a hash chain is broken.
type Break struct {
	Replica string `json:"replica,omitempty"`
	logscan.Location
	Problem string `json:"problem"`
}

const (
	maxBreaks  = 100
	maxOutside = 100_000 // bounds memory; further breaks count, whatever their time
)

// Problem adds a chain break or an unreadable record to the report.
func (c *Collector) Problem(p records.Problem) {
	outside := logscan.Plausible(p.Time) && !c.nearPeriod(cmp.Or(p.First, p.Time), p.Time)
	if outside && c.cfg.OnlyPeriodBreaks && len(c.outside) < maxOutside {
		c.outside = append(c.outside, p)
		return
	}
	c.addBreak(&p)
}

func (c *Collector) addBreak(p *records.Problem) {
	c.breaks.Count++
	if len(c.breaks.Listed) < maxBreaks {
		c.breaks.Listed = append(c.breaks.Listed, Break{Replica: truncate(p.Replica), Location: p.Location, Problem: p.Description})
	}
	if p.Replica != "" {
		c.replica(p.Replica).Breaks++
	}
}

// nearPeriod reports whether an interval comes within a minute of the period.
func (c *Collector) nearPeriod(from, to time.Time) bool {
	tooLate := !c.cfg.Until.IsZero() && from.Sub(c.cfg.Until) > logscan.MaxSilence
	return !tooLate && c.cfg.Since.Sub(to) <= logscan.MaxSilence
}

// settleOutside adds the problems that are dated outside the period, but may have cost records
// in it. It counts the others in a note.
func (c *Collector) settleOutside(replicas []records.Replica) {
	unbroken := map[string][]logscan.Span{}
	gapInPeriod := false // a damaged line of any time may stand in for the gap's break
	for i := range replicas {
		unbroken[replicas[i].Name] = replicas[i].Unbroken
		for _, gap := range replicas[i].Gaps {
			gapInPeriod = gapInPeriod || c.nearPeriod(gap.From, gap.To)
		}
	}

	unrelated := 0
	for i := range c.outside {
		p := &c.outside[i]
		// A break is dated by the record after it, so the record before it matters too.
		separates := func(part logscan.Span) bool {
			return part.From.Before(cmp.Or(p.First, p.Time)) && !c.nearPeriod(part.To, records.Forever)
		}
		laterBreak := p.Kind == records.BrokenChain && p.Time.After(c.cfg.Since)
		if gapInPeriod || (laterBreak && !slices.ContainsFunc(unbroken[p.Replica], separates)) {
			c.addBreak(p)
		} else {
			unrelated++
		}
	}

	if unrelated > 0 {
		c.AddNote("Outside the reporting period, the hash chain is broken in %s. See the reports of the neighboring periods.", humanize.Plural(unrelated, "place", "places"))
	}
}
