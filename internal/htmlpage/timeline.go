package htmlpage

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"
)

// A Timeline shows rows of bars over time, with numbered events above them. The distance
// between events grows logarithmically with the time between them, so that a one-hour
// period stays visible next to a three-month period.
type Timeline struct {
	ID, Title, Desc string
	// Width is the minimum rendered width in pixels. A label is omitted if it would not fit
	// inside its bar at this width.
	Width    int
	From, To time.Time
	Now      time.Time
	Events   []Event // in chronological order
	Rows     []Row
}

// An Event is a numbered point in time, explained in an accompanying table.
type Event struct {
	At     time.Time
	Number int
}

// A Row is a labeled line of bars.
type Row struct {
	Name string
	Bars []Bar
}

// A Bar is a period in a row. It is clipped to the timeline.
type Bar struct {
	From, To time.Time
	Class    string
	Text     string // drawn inside the bar if it fits
	Tip      string // tooltip
}

// Plot draws the timeline.
func (t *Timeline) Plot() *Plot {
	const (
		dotRadius  = 9
		top        = 2*dotRadius + 4 // y position of the first row
		nameHeight = 18
		barHeight  = 24
		rowHeight  = nameHeight + barHeight + 4
		linesTop   = top - 4
		charWidth  = 8 // estimated, in pixels
	)

	p := &Plot{ID: t.ID, Title: t.Title, Desc: t.Desc}
	scale := t.scale()
	nowX := scale.position(t.Now)
	now := percent(nowX)
	toPixels := func(x float64) float64 { return x / 100 * float64(t.Width) }

	var nowLines []Line // segments of the "now" line, which is drawn over the grid
	nowTop := top       // where the next segment starts
	for i, r := range t.Rows {
		rowTop := top + i*rowHeight
		barTop := rowTop + nameHeight
		p.Texts = append(p.Texts, Text{X: percent(margin), Y: barTop - 5, Anchor: "start", Class: "name title", Text: r.Name})
		if toPixels(nowX-margin) < float64(charWidth*(len(r.Name)+1)) { // interrupt the line for the name
			nowLines = append(nowLines, Line{X1: now, X2: now, Y1: nowTop, Y2: rowTop, Class: "now"})
			nowTop = barTop
		}

		for _, b := range r.Bars {
			from, to := scale.position(b.From), scale.position(b.To)
			width := to - from
			if width < 0.05 { // invisible, or outside the timeline
				continue
			}
			p.Rects = append(p.Rects, Rect{
				X:     percent(from),
				W:     percent(width),
				Y:     strconv.Itoa(barTop),
				H:     strconv.Itoa(barHeight),
				Class: "mark " + b.Class,
				Tip:   b.Tip,
			})

			// If the "now" line divides the bar, the label goes into the larger part.
			switch middle := (from + to) / 2; {
			case from < nowX && nowX <= middle:
				from = nowX
			case middle < nowX && nowX < to:
				to = nowX
			}
			if b.Text != "" && toPixels(to-from) > float64(charWidth*len(b.Text)) {
				p.Texts = append(p.Texts, Text{X: percent((from + to) / 2), Y: barTop + barHeight/2 + 4, Anchor: "middle", Text: b.Text})
			}
		}
	}

	bottom := top + len(t.Rows)*rowHeight
	p.Height = bottom + 16 // includes the "now" label
	nowLines = append(nowLines, Line{X1: now, X2: now, Y1: nowTop, Y2: bottom, Class: "now"})
	p.Texts = append(p.Texts, Text{X: now, Y: bottom + 12, Anchor: "middle", Class: "now", Text: "now"})

	for _, e := range t.Events {
		x := percent(scale.position(e.At))
		p.Lines = append(p.Lines, Line{X1: x, X2: x, Y1: linesTop, Y2: bottom, Class: "grid"})
		p.Dots = append(p.Dots, Dot{X: x, Y: linesTop - dotRadius, R: dotRadius, Class: "dot"})
		p.Texts = append(p.Texts, Text{X: x, Y: top - dotRadius, Anchor: "middle", Class: "dot", Text: strconv.Itoa(e.Number)})
	}
	p.Lines = append(p.Lines, nowLines...)
	return p
}

// A scale maps times to x positions by interpolating linearly between its points, which are
// sorted by time.
type scale []scalePoint

type scalePoint struct {
	at time.Time
	x  float64 // in percent
}

// margin leaves room for half an event dot at each end of the timeline. It is a percentage
// of the plot's width.
const margin = 3.5

// scale returns a scale with a point for each event, for t.Now and for both ends of the
// timeline.
func (t *Timeline) scale() scale {
	s := scale{{at: t.From}, {at: t.To}, {at: t.Now}}
	for _, e := range t.Events {
		s = append(s, scalePoint{at: e.At})
	}
	s = slices.DeleteFunc(s, func(p scalePoint) bool { return p.at.Before(t.From) || p.at.After(t.To) })
	slices.SortFunc(s, func(a, b scalePoint) int { return a.at.Compare(b.at) })
	s = slices.CompactFunc(s, func(a, b scalePoint) bool { return a.at.Equal(b.at) })

	// Lay out the points in arbitrary units. A minimum gap of 1 keeps points apart even if
	// they are close in time.
	for i := 1; i < len(s); i++ {
		hours := s[i].at.Sub(s[i-1].at).Hours()
		s[i].x = s[i-1].x + 1 + math.Log10(1+hours)
	}
	// Normalize to percentages.
	length := cmp.Or(s[len(s)-1].x, 1) // a single point has zero length
	for i := range s {
		s[i].x = margin + (100-2*margin)*s[i].x/length
	}
	return s
}

// position returns the x position of the given time as a percentage. Times outside the
// scale are clamped to its ends.
func (s scale) position(at time.Time) float64 {
	i, found := slices.BinarySearchFunc(s, at, func(p scalePoint, at time.Time) int { return p.at.Compare(at) })
	switch {
	case found:
		return s[i].x
	case i == 0:
		return s[0].x
	case i == len(s):
		return s[i-1].x
	}
	before, after := s[i-1], s[i]
	fraction := float64(at.Sub(before.at)) / float64(after.at.Sub(before.at))
	return before.x + (after.x-before.x)*fraction
}
