package page

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"signet/admin/auditor/report"
	"signet/internal/grouped"
	"signet/internal/htmlpage"
)

// A timeAxis is the time axis that all plots share. Each column spans one period, or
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
	periods := int64(r.To.Sub(from)/axis.Length) + 1
	lastStart := from.Add(time.Duration(periods-1) * axis.Length)
	if lastStart.Equal(r.To) && periods > 1 {
		periods-- // r.To is exclusive, so drop the period that starts there
	}
	n := periods
	perColumn := (periods + htmlpage.MaxColumns - 1) / htmlpage.MaxColumns // rounded up
	if perColumn > 1 {
		axis.interval = fmt.Sprintf("%d %ss", perColumn, r.Period)
		axis.Length = time.Duration(perColumn) * axis.Length
		n = (periods + perColumn - 1) / perColumn // rounded up
	}
	for i := range n {
		axis.Starts = append(axis.Starts, from.Add(time.Duration(i)*axis.Length))
	}
	return axis
}

// sum adds up the given per-period counts and returns the total for each column.
func (axis *timeAxis) sum(periods ...[]report.Count) []uint64 {
	sums := make([]uint64, len(axis.Starts))
	if len(sums) == 0 {
		return sums
	}
	for _, counts := range periods {
		for _, n := range counts {
			sums[axis.Index(n.Start)] += n.Count
		}
	}
	return sums
}

// ringSections returns one section per ring, each of which plots tokens over time by key
// version. If there are fewer than three columns, there is no trend to show, so it returns
// a single section with a bar chart instead.
func ringSections(r *report.Report, axis timeAxis) (out []htmlpage.Section) {
	versions := r.Dimension(report.TokensByKeyVersion)
	if len(axis.Starts) < 3 {
		return []htmlpage.Section{barSection(versions, "versions", "Tokens by key version", "Issued tokens by signing key version.", "Key version")}
	}
	rings := map[string]map[int]htmlpage.Series{} // keyed by ring name, then by version
	for _, v := range versions.Values {
		name, number, ok := splitVersion(v.Value)
		if !ok {
			continue
		}
		if rings[name] == nil {
			rings[name] = map[int]htmlpage.Series{}
		}
		rings[name][number] = htmlpage.Series{Name: fmt.Sprint("v", number), Class: htmlpage.Color(number), Sums: axis.sum(v.Periods)}
	}
	for _, name := range slices.Sorted(maps.Keys(rings)) {
		var all []htmlpage.Series
		for _, number := range slices.Sorted(maps.Keys(rings[name])) {
			all = append(all, rings[name][number])
		}
		out = append(out, ringSection(len(out), htmlpage.Display(name, 60), all, axis))
	}
	if versions.Others != nil && len(out) > 0 {
		out[0].Lead += fmt.Sprintf(" Not shown: %s from other key versions.", grouped.Plural(versions.Others.Total, "token", "tokens"))
	}
	return out
}

// splitVersion parses a [report.TokensByKeyVersion] value such as "signet-es256 v3". It
// returns false if the value was truncated because of a long ring name.
func splitVersion(value string) (ring string, version int, ok bool) {
	i := strings.LastIndex(value, " v")
	if i < 0 {
		return "", 0, false
	}
	version, err := strconv.Atoi(value[i+len(" v"):])
	return value[:i], version, err == nil
}

// ringSection returns the section that plots the i'th ring. The caller passes one series
// per key version, oldest first.
func ringSection(i int, name string, versions []htmlpage.Series, axis timeAxis) htmlpage.Section {
	const maxLegend = 12 // maximum number of versions in the legend
	s := htmlpage.Section{
		ID: fmt.Sprintf("ring-%d", i), Title: "Tokens by key version: " + name,
		Lead: fmt.Sprintf("Issued tokens per %s, colored by key version. A change of color marks a rotation.", axis.interval),
	}
	olderCount := max(0, len(versions)-maxLegend)
	for _, v := range versions[olderCount:] {
		s.Legend = append(s.Legend, htmlpage.LegendEntry{Class: v.Class, Text: v.Name})
	}
	if olderCount > 0 {
		s.Legend = append(s.Legend, htmlpage.LegendEntry{Text: fmt.Sprintf("and %d older", olderCount)})
	}
	s.Plot = axis.Stack(s.ID+"-plot", "Tokens signed by "+name+" over time by key version", versions, "token", "tokens")
	s.Tables = []htmlpage.Table{axis.Table("Tokens signed by "+name+", per "+axis.interval, versions, true)}
	return s
}

const maxBars = 10

// barSection returns a section with a bar chart and a table of the most frequent values of
// d. The heading argument is the header of the table column that holds the values.
func barSection(d *report.Dimension, id, title, lead, heading string) htmlpage.Section {
	shown := d.Values
	var others report.Others
	if d.Others != nil {
		others = *d.Others
	}
	// Combine the values after the first maxBars into an "others" row. A single extra value
	// is listed instead, because it takes no more room than a row that reads "1 other".
	if len(shown) > maxBars+1 {
		for _, v := range shown[maxBars:] {
			others.Values++
			others.Total += v.Total
		}
		shown = shown[:maxBars]
	}
	s := htmlpage.Section{ID: id, Title: title, Lead: lead}
	t := htmlpage.Table{Caption: title, Head: append(htmlpage.TextColumns(heading), htmlpage.NumberColumns("Tokens", "Share")...)}
	share := func(n uint64) htmlpage.Field {
		return htmlpage.Field{Text: fmt.Sprintf("%.1f%%", 100*float64(n)/float64(max(1, d.Total))), Number: true}
	}
	var values []htmlpage.Value
	for _, v := range shown {
		t.Rows = append(t.Rows, newRow(untrustedField(v.Value, 120), v.Total, share(v.Total)))
		values = append(values, htmlpage.Value{Name: v.Value, N: v.Total})
	}
	if others.Total > 0 {
		name := grouped.Plural(others.Values, "other", "others")
		if others.Untracked > 0 {
			name = fmt.Sprintf("other values: %s, plus more that were too numerous to track individually (%s)", grouped.Thousands(others.Values), grouped.Plural(others.Untracked, "token", "tokens"))
		}
		t.Rows = append(t.Rows, newRow(name, others.Total, share(others.Total)))
	}
	s.Tables = []htmlpage.Table{t}
	if len(values) > 0 {
		s.Plot = htmlpage.Bars(id+"-plot", title, values)
	}
	return s
}

// securitySection returns the section that plots rejections and security events. Each row
// has its own scale, so that a large number of rejections cannot hide a single refresh
// token reuse.
func securitySection(r *report.Report, axis timeAxis) htmlpage.Section {
	s := htmlpage.Section{
		ID: "security", Title: "Rejections and security events",
		Lead: "No rejected requests, suspicious refreshes, or revoked tokens or sessions were recorded.",
	}
	var all []htmlpage.Series
	for _, row := range []struct{ name, class, dimension string }{
		{"Rejections", "c1", report.RejectedByCode},
		{"Authentication failures", "c2", report.AuthenticationFailedByCode},
		{"Security events", "bad", report.Refresh},
		{"Revoked tokens and sessions", "c5", report.Revoked},
	} {
		d := r.Dimension(row.dimension)
		var periods [][]report.Count
		for _, v := range d.Values {
			// Lost responses cause most of the unusual refreshes, so plot only the
			// refreshes that are security events.
			if row.dimension != report.Refresh || report.IsSecurityEvent(v.Value) {
				periods = append(periods, v.Periods)
			}
		}
		if d.Others != nil {
			periods = append(periods, d.Others.Periods)
		}
		all = append(all, htmlpage.Series{Name: row.name, Class: row.class, Sums: axis.sum(periods...)})
	}
	if !slices.ContainsFunc(all, func(s htmlpage.Series) bool { return s.Total() > 0 }) {
		return s
	}
	s.Lead = fmt.Sprintf("Counts per %s. Each row has its own scale.", axis.interval)
	s.Plot = axis.Strips("security-plot", "Rejections and security events over time", all)
	s.Tables = []htmlpage.Table{axis.Table("Rejections and security events per "+axis.interval, all, false)}
	return s
}

func countTables(r *report.Report) (out []htmlpage.Table) {
	for _, d := range []struct{ name, caption, heading string }{
		{report.RejectedByCode, "Rejections by error code", "Code"},
		{report.RejectedByClient, "Rejections by client", "Client"},
		{report.AuthenticationFailedByCode, "Authentication failures by error code", "Code"},
		{report.AuthenticationFailedByClient, "Authentication failures by claimed client ID", "Claimed client ID"},
		{report.Refresh, "Unusual token refreshes", "Type"},
		{report.Revoked, "Revocations", "Target"},
		{report.SessionsRevoked, "Sessions revoked", "Revocation target"},
		{report.Undelivered, "Tokens signed but not delivered", "Reason"},
		{report.LostRecords, "Lost records", "Replica"},
		{report.Commands, "Administrative commands that made changes", "Command"},
		{report.RingsSeen, "Key ring changes observed by replicas", "Change"},
	} {
		if counts := r.Dimension(d.name); counts.Total > 0 {
			out = append(out, countTable(counts, 120, d.caption, d.heading, "Count"))
		}
	}
	return out
}
