package htmlpage

import (
	"slices"
	"strconv"
	"time"

	"signet/internal/grouped"
)

// Columns are periods of the same length, drawn side by side.
type Columns struct {
	Starts []time.Time   // when each period begins, ascending
	Length time.Duration // of a period
	// ShortLayout and LongLayout are the layouts (see [time.Layout]) in which a start is written
	// below a plot and in a table.
	ShortLayout, LongLayout string
}

// MaxColumns is how many columns fit on a narrow screen.
const MaxColumns = 96

// Name returns the start of a column as text, in the long layout.
func (c *Columns) Name(i int) string { return c.Starts[i].Format(c.LongLayout) }

// Index returns the column that a time is in, or the nearest one if it is in none.
func (c *Columns) Index(t time.Time) int {
	return min(max(int(t.Sub(c.Starts[0])/c.Length), 0), len(c.Starts)-1)
}

// width returns the width of a column, in percent of the plot.
func (c *Columns) width() float64 { return (100 - gutter) / float64(len(c.Starts)) }

// middle returns the position of a column's middle, in percent of the plot.
func (c *Columns) middle(i int) float64 { return gutter + (float64(i)+0.5)*c.width() }

// Limits for the bars, in percent of the plot's width.
const (
	widestBar = 5.0
	widestGap = 0.4 // between the bars of two columns
)

// gapShare is the part of a column that is left free as the gap, if that is narrower than widestGap.
const gapShare = 0.15

// bar returns the position and the width of a column's bar. The width is limited, so that a plot of
// two columns is not filled by huge blocks.
func (c *Columns) bar(i int) (x, width string) {
	gap := min(c.width()*gapShare, widestGap)
	barWidth := min(c.width()-gap, widestBar)
	return percent(c.middle(i) - barWidth/2), percent(barWidth)
}

// datesHeight is the room for the dates below a plot.
const datesHeight = 24

// addDates writes the starts of columns below a plot, as many as fit. For up to three columns it
// writes all starts. For more it writes the first and the last one, and from seven columns on also
// that in the middle. y is the vertical position of the text.
func (p *Plot) addDates(c *Columns, y int) {
	addDate := func(i int, x, anchor string) {
		p.Texts = append(p.Texts, Text{X: x, Y: y, Anchor: anchor, Class: "soft", Text: c.Starts[i].Format(c.ShortLayout)})
	}
	n := len(c.Starts)
	if n <= 3 {
		for i := range n {
			addDate(i, percent(c.middle(i)), "middle")
		}
		return
	}
	addDate(0, percent(gutter), "start")
	if n >= 7 {
		middle := (n - 1) / 2
		addDate(middle, percent(c.middle(middle)), "middle")
	}
	addDate(n-1, "100%", "end")
}

// Series has a number for each column. Its class is its colour.
type Series struct {
	Name, Class string
	Sums        []uint64
}

// Total returns the sum of all columns.
func (s *Series) Total() (total uint64) {
	for _, n := range s.Sums {
		total += n
	}
	return total
}

// activeRange returns a text such as ", from 10:00 to 12:00", with the first and the last column
// whose number is not 0. It is empty if all numbers are 0.
func (s *Series) activeRange(c *Columns) string {
	first, last := -1, -1
	for i, n := range s.Sums {
		if n == 0 {
			continue
		}
		if first < 0 {
			first = i
		}
		last = i
	}
	if first < 0 {
		return ""
	}
	return ", from " + c.Name(first) + " to " + c.Name(last)
}

// sum adds up several series, for each column.
func (c *Columns) sum(name string, all []Series) Series {
	sum := Series{Name: name, Sums: make([]uint64, len(c.Starts))}
	for _, s := range all {
		for i, n := range s.Sums {
			sum.Sums[i] += n
		}
	}
	return sum
}

// Stack draws a stacked bar chart: each column has the bars of all series, one upon the other, with
// the first series at the bottom. unit and units are the singular and the plural of what is
// counted.
func (c *Columns) Stack(id, title string, all []Series, unit, units string) *Plot {
	const top, bottom = 14, 214 // the vertical positions between which the columns are drawn
	p := &Plot{ID: id, Title: title, Height: bottom + datesHeight}
	var words []string
	for _, s := range all {
		words = append(words, s.Name+": "+Plural(s.Total(), unit, units)+s.activeRange(c))
	}
	p.Desc = sentence(words)
	axisEnd := nextRound(max(1, slices.Max(c.sum("all", all).Sums)))
	drawn := make([]float64, len(c.Starts)) // how high each column is so far
	for _, s := range all {
		for i, n := range s.Sums {
			if n == 0 {
				continue
			}
			height := float64(n) / float64(axisEnd) * (bottom - top)
			drawn[i] += height
			x, width := c.bar(i)
			p.Rects = append(p.Rects, Rect{
				X: x, W: width, Y: pixels(bottom - drawn[i]), H: pixels(height), Class: "mark " + s.Class,
				Tip: c.Name(i) + ", " + s.Name + ": " + Plural(n, unit, units),
			})
		}
	}
	p.addAxis(top, bottom, axisEnd)
	p.addDates(c, bottom+18)
	return p
}

// Strips draws each series in a row of its own. Each row has its own scale, so that a series with
// small numbers can be read next to one with large numbers.
func (c *Columns) Strips(id, title string, all []Series) *Plot {
	const (
		rowHeight   = 66
		titleHeight = 22
		barHeight   = 34
	)
	p := &Plot{ID: id, Title: title, Height: rowHeight*len(all) + datesHeight}
	var words []string
	for row, s := range all {
		top := row * rowHeight
		bottom := top + titleHeight + barHeight
		highest, total := max(1, slices.Max(s.Sums)), s.Total()
		for i, n := range s.Sums {
			if n == 0 {
				continue
			}
			x, width := c.bar(i)
			height := max(2, float64(n)/float64(highest)*barHeight) // at least 2 pixels, to be seen
			p.Rects = append(p.Rects, Rect{
				X: x, W: width, Y: pixels(float64(bottom) - height), H: pixels(height), Class: "mark " + s.Class,
				Tip: c.Name(i) + ": " + grouped.Thousands(n),
			})
		}
		p.Lines = append(p.Lines, Line{X1: percent(gutter), X2: "100%", Y1: bottom, Y2: bottom, Class: "axis"})
		p.Texts = append(p.Texts,
			Text{X: "0", Y: top + 13, Anchor: "start", Class: "name", Text: s.Name},
			Text{X: "100%", Y: top + 13, Anchor: "end", Class: "soft", Text: grouped.Thousands(total)})
		if total > 0 { // write the highest number to the left of the bars
			p.Texts = append(p.Texts, Text{X: percent(gutter - 1), Y: bottom - barHeight + 8, Anchor: "end", Class: "soft", Text: short(twoDigits(highest))})
		}
		words = append(words, s.Name+": "+grouped.Thousands(total)+s.activeRange(c))
	}
	p.addDates(c, p.Height-6)
	p.Desc = sentence(words)
	return p
}

// Table returns the numbers of a plot as a table. It has a row for each column of the plot, and a
// column for each series. Only the last five series have a column of their own. Earlier series are
// added up in a column "older". If sum is true, the last column has the sum of all series.
func (c *Columns) Table(caption string, all []Series, sum bool) Table {
	const ownColumns = 5
	older := max(0, len(all)-ownColumns)
	var shown []Series
	if older > 0 {
		shown = append(shown, c.sum("older", all[:older]))
	}
	shown = append(shown, all[older:]...)
	if sum {
		shown = append(shown, c.sum("all", all))
	}
	t := Table{Caption: caption, Head: TextColumns("From (UTC)")}
	for _, s := range shown {
		t.Head = append(t.Head, NumberColumns(s.Name)...)
	}
	for i := range c.Starts {
		row := []Field{{Text: c.Name(i), Class: "whole"}}
		for _, s := range shown {
			row = append(row, Number(s.Sums[i]))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// Color returns the class of a key version. Versions that follow each other have different
// colours.
func Color(version int) string {
	const colours = 5 // c0 to c4 in plot.css
	return "c" + strconv.Itoa(version%colours)
}
