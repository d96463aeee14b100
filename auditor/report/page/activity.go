package page

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/auditor/report"
	"signet/internal/htmlpage"
	"signet/internal/humanize"
)

// A timeAxis is the time axis of the plot and its table. Each column spans one period, or
// several periods if there are too many to draw individually.
type timeAxis struct {
	htmlpage.Columns
	interval string // the time that one column spans, such as "hour" or "3 hours"
}

// newTimeAxis returns the time axis for r. The axis is empty if nothing was counted.
func newTimeAxis(r *report.Report) timeAxis {
	axis := timeAxis{Columns: htmlpage.Columns{Length: r.Period.Length(), ShortLayout: "Jan 2, 2006", LongLayout: "2006-01-02"}, interval: string(r.Period)}
	if r.Period == report.Hour {
		axis.ShortLayout, axis.LongLayout = "Jan 2 15:04", "2006-01-02 15:04"
	}
	if r.From.IsZero() || r.To.IsZero() || r.To.Before(r.From) {
		return axis
	}

	from := r.Period.Floor(r.From)
	periods := int((r.To.Sub(from)-1)/axis.Length) + 1 // r.To is exclusive
	perColumn := (periods-1)/htmlpage.MaxColumns + 1
	if perColumn > 1 {
		axis.interval = fmt.Sprintf("%d %ss", perColumn, r.Period)
		axis.Length *= time.Duration(perColumn)
	}

	for i := range (periods-1)/perColumn + 1 {
		axis.Starts = append(axis.Starts, from.Add(time.Duration(i)*axis.Length))
	}
	return axis
}

// sum returns the total of each column for the given values.
func (axis *timeAxis) sum(values ...report.Value) []uint64 {
	sums := make([]uint64, len(axis.Starts))
	if len(sums) == 0 {
		return sums
	}
	for _, v := range values {
		for _, n := range v.Periods {
			sums[axis.Index(n.Start)] += n.Count
		}
	}
	return sums
}

// allValues returns the values of d, followed by one that stands for the unlisted ones.
func allValues(d *report.Dimension) []report.Value {
	all := slices.Clone(d.Values)
	if o := d.Others; o != nil {
		name := humanize.Plural(o.Values, "other", "others")
		if o.Untracked > 0 {
			name = "more than " + name
		}
		all = append(all, report.Value{Value: name, Total: o.Total, Periods: o.Periods})
	}
	return all
}

// series returns the counts over time, starting with the tokens.
func (axis *timeAxis) series(r *report.Report) []htmlpage.Series {
	values := func(name string) []report.Value { return allValues(r.Dimension(name)) }
	security := slices.DeleteFunc(values(report.Refresh), func(v report.Value) bool { return !report.IsSecurityEvent(v.Value) })
	return []htmlpage.Series{
		{Name: "Tokens", Class: "c0", Tall: true, Sums: axis.sum(values(report.TokensByKeyVersion)...)},
		{Name: "Rejections", Class: "c1", Sums: axis.sum(values(report.RejectedByCode)...)},
		{Name: "Authentication failures", Class: "c2", Sums: axis.sum(values(report.AuthenticationFailedByCode)...)},
		{Name: "Security events", Class: "bad", Sums: axis.sum(security...)},
		{Name: "Revocations", Class: "c5", Sums: axis.sum(values(report.Revoked)...)},
	}
}

// activityPlot plots the tokens and whatever else occurred, or returns nil. Each row has its
// own scale, so that many rejections cannot hide a single refresh token reuse.
func activityPlot(r *report.Report) *htmlpage.Plot {
	axis := newTimeAxis(r)
	if len(axis.Starts) < 3 { // fewer columns show no trend
		return nil
	}
	all := slices.DeleteFunc(axis.series(r), func(s htmlpage.Series) bool { return !s.Tall && s.Total() == 0 })
	all[0].Name += " per " + axis.interval
	return axis.Strips("tokens-plot", "Tokens and other activity over time", all)
}

func activitySection(r *report.Report) htmlpage.Section {
	axis := newTimeAxis(r)
	t := axis.Table("Recorded activity per "+axis.interval, axis.series(r))
	for _, v := range allValues(r.Dimension(report.TokensByKeyVersion)) {
		for i, n := range axis.sum(v) {
			if n > 0 {
				t.Rows[i][1] = withDetails(t.Rows[i][1], v.Value+": "+humanize.Thousands(n))
			}
		}
	}
	return htmlpage.Section{ID: "activity", Title: "Appendix A. Activity", Tables: nonEmpty(t, totalsTable(r))}
}

func totalsTable(r *report.Report) htmlpage.Table {
	t := htmlpage.Table{Caption: "Totals", Head: slices.Concat(htmlpage.TextColumns("What"), htmlpage.NumberColumns("Total"), htmlpage.TextColumns("Of which"))}
	for _, d := range []struct{ name, label string }{
		{report.TokensByKeyVersion, "Tokens by key version"},
		{report.RejectedByCode, "Rejections by error code"},
		{report.RejectedByClient, "Rejections by client"},
		{report.AuthenticationFailedByCode, "Authentication failures by error code"},
		{report.AuthenticationFailedByClient, "Authentication failures by claimed client ID"},
		{report.Refresh, "Unusual token refreshes"},
		{report.Revoked, "Revocation requests by target"},
		{report.SessionsRevoked, "Sessions ended in bulk, by target"},
		{report.Undelivered, "Tokens signed but not delivered"},
		{report.LostRecords, "Lost records by replica"},
		{report.Commands, "Administrative commands, including failed ones"},
		{report.Rotations, "Rotations by identity"},
		{report.RingsSeen, "Key changes that replicas observed"},
		{report.Processes, "Replica starts and stops"},
	} {
		if counts := r.Dimension(d.name); counts.Total > 0 {
			t.Rows = append(t.Rows, newRow(d.label, counts.Total, listCounts(counts, len(counts.Values), 160)))
		}
	}
	return t
}

// listCounts lists the most frequent values of d, as in "orders (9), others (4)".
func listCounts(d *report.Dimension, limit, maxLen int) string {
	var parts []string
	rest := d.Total
	for _, v := range d.Values[:min(limit, len(d.Values))] {
		parts = append(parts, fmt.Sprintf("%s (%s)", htmlpage.Display(v.Value, maxLen), humanize.Thousands(v.Total)))
		rest -= v.Total
	}
	if rest > 0 {
		parts = append(parts, "others ("+humanize.Thousands(rest)+")")
	}
	return strings.Join(parts, ", ")
}
