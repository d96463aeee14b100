package htmlpage

import (
	"strconv"
	"strings"
	"time"

	"signet/internal/grouped"
)

// A Plot is an SVG image. Horizontal positions are percentages, so the plot fits any
// screen. Vertical positions and font sizes are in pixels.
type Plot struct {
	ID, Title string
	Desc      string // summary for screen readers
	Height    int
	Rects     []Rect
	Lines     []Line
	Dots      []Dot
	Texts     []Text
}

// A Rect is a bar in a plot. Unlike other vertical measurements, Y and H are strings,
// because they are computed from the data and may be fractional.
type Rect struct {
	X, W  string // position and width
	Y, H  string // position and height
	Class string
	Tip   string // tooltip
}

// A Line is a straight line, such as an axis or the marker for a limit.
type Line struct {
	X1, X2 string
	Y1, Y2 int
	Class  string
}

// Dot is a circle.
type Dot struct {
	X     string // X and Y are the center
	Y     int
	R     int // radius
	Class string
}

// Text is a label.
type Text struct {
	X      string
	Y      int    // baseline
	Anchor string // text-anchor: start, middle or end
	Class  string
	Text   string
}

// gutter is the left margin reserved for the y-axis labels, as a percentage of the plot's
// width.
const gutter = 12.0

func percent(x float64) string { return strconv.FormatFloat(x, 'f', 3, 64) + "%" }

func pixels(y float64) string { return strconv.FormatFloat(y, 'f', 2, 64) }

// joinDesc joins the parts of a plot's description into one sentence.
func joinDesc(parts []string) string { return strings.Join(parts, "; ") + "." }

// roundUpAxis rounds n up to a convenient axis maximum: 21 becomes 25, and 2100 becomes 2500.
func roundUpAxis(n uint64) uint64 {
	power := uint64(1)
	for n/power >= 100 {
		power *= 10
	}
	for _, f := range []uint64{1, 2, 3, 4, 5, 6, 8, 10, 12, 15, 20, 25, 30, 40, 50, 60, 80, 100} {
		if f*power >= n {
			return f * power
		}
	}
	return n // above 15e18, rounding up would overflow
}

// addAxis draws and labels two horizontal lines, one at zero and one at the y-axis maximum.
func (p *Plot) addAxis(top, bottom int, axisMax uint64) {
	p.Lines = append(p.Lines,
		Line{X1: percent(gutter), X2: "100%", Y1: top, Y2: top, Class: "grid"},
		Line{X1: percent(gutter), X2: "100%", Y1: bottom, Y2: bottom, Class: "axis"})
	x := percent(gutter - 1)
	const halfDigitHeight = 4 // baseline offset that centers a label on its line
	p.Texts = append(p.Texts,
		Text{X: x, Y: top + halfDigitHeight, Anchor: "end", Class: "soft", Text: abbreviate(axisMax)},
		Text{X: x, Y: bottom + halfDigitHeight, Anchor: "end", Class: "soft", Text: "0"})
}

// abbreviate formats n with a T, G, M or k suffix, as in 1.5M.
func abbreviate(n uint64) string {
	for _, unit := range []struct {
		size uint64
		name string
	}{{1e12, "T"}, {1e9, "G"}, {1e6, "M"}, {1e3, "k"}} {
		if n >= unit.size {
			return strconv.FormatFloat(float64(n)/float64(unit.size), 'f', -1, 64) + unit.name
		}
	}
	return strconv.FormatUint(n, 10)
}

// truncateToTwoDigits truncates n to two significant digits, to keep its label short.
func truncateToTwoDigits(n uint64) uint64 {
	unit := uint64(1)
	for n/unit >= 100 {
		unit *= 10
	}
	return n / unit * unit
}

// A Value is a named number.
type Value struct {
	Name string // may be untrusted; Bars passes it through [Display]
	N    uint64
}

// Bars draws a horizontal bar for each value and puts the value's name above the bar.
func Bars(id, title string, values []Value) *Plot {
	const (
		rowHeight  = 34
		nameWidth  = 230 // in pixels; the rest of the row is for the number
		nameLength = 60  // in characters, for tooltips and the description
	)
	p := &Plot{ID: id, Title: title, Height: rowHeight*len(values) + 2}
	highest := uint64(1)
	for _, v := range values {
		highest = max(highest, v.N)
	}
	var desc []string
	for i, v := range values {
		top := i * rowHeight
		name := Display(v.Name, nameLength)
		number := grouped.Thousands(v.N)
		p.Texts = append(p.Texts,
			Text{X: "0", Y: top + 13, Anchor: "start", Class: "name", Text: fitWidth(v.Name, nameWidth)},
			Text{X: "100%", Y: top + 13, Anchor: "end", Class: "soft", Text: number})
		width := max(0.4, 100*float64(v.N)/float64(highest)) // keep tiny bars visible
		p.Rects = append(p.Rects, Rect{X: "0", W: percent(width), Y: strconv.Itoa(top + 19), H: "10", Class: "mark c0", Tip: name + ": " + number})
		desc = append(desc, name+": "+number)
	}
	p.Desc = joinDesc(desc)
	return p
}

// An AgeItem is something with an age and an age limit, such as a key version.
type AgeItem struct {
	Name       string // may be untrusted; Ages passes it through [Display] and truncates it
	Suffix     string // follows the name and is never truncated
	Age, Limit time.Duration
	Class      string
	Verdict    string // how the age compares with the limit, for the description
}

// Ages draws a horizontal bar for each of the first twelve items, with a tick mark at that
// item's Limit. A vertical line labeled limitName marks commonLimit, which applies to all
// items. Ages returns nil if there are no items.
func Ages(id, title string, items []AgeItem, commonLimit time.Duration, limitName string) *Plot {
	const (
		maxRows     = 12
		rowHeight   = 36
		firstRowTop = 24  // leaves space for the common limit's label
		nameWidth   = 130 // in pixels; the rest of the row is for Suffix and the age
	)
	if len(items) == 0 {
		return nil
	}
	shown := items[:min(len(items), maxRows)]
	longest := commonLimit
	for _, a := range shown {
		longest = max(longest, a.Age)
	}
	const padding = 1.04 // leaves a margin to the right of the longest bar
	position := func(d time.Duration) float64 { return 100 * float64(d) / (float64(longest) * padding) }
	limitX := percent(position(commonLimit))

	p := &Plot{ID: id, Title: title, Height: firstRowTop + rowHeight*len(shown) + 4}
	p.Texts = append(p.Texts, Text{X: limitX, Y: 12, Anchor: "end", Class: "soft", Text: limitName + ": " + Age(commonLimit)})
	var desc []string
	for i, a := range shown {
		top := firstRowTop + i*rowHeight
		name := fitWidth(a.Name, nameWidth) + " " + a.Suffix
		age := Age(a.Age)
		p.Texts = append(p.Texts,
			Text{X: "0", Y: top + 10, Anchor: "start", Class: "name", Text: name},
			Text{X: percent(94), Y: top + 10, Anchor: "end", Class: "soft", Text: age})
		width := max(0.4, position(a.Age)) // keep tiny bars visible
		p.Rects = append(p.Rects, Rect{X: "0", W: percent(width), Y: strconv.Itoa(top + 16), H: "12", Class: "mark " + a.Class, Tip: name + ": " + age})
		ownLimitX := percent(position(a.Limit))
		p.Lines = append(p.Lines, Line{X1: ownLimitX, X2: ownLimitX, Y1: top + 14, Y2: top + 30, Class: "limit"})
		desc = append(desc, name+": "+age+", "+a.Verdict)
	}
	p.Lines = append(p.Lines, Line{X1: limitX, X2: limitX, Y1: 16, Y2: p.Height - 2, Class: "crypto"})
	p.Desc = joinDesc(desc)
	return p
}

// AgeLegend explains the colors used by [Ages].
var AgeLegend = []LegendEntry{
	{Class: "good", Text: "within limits"},
	{Class: "warn", Text: "over the rotation period"},
	{Class: "bad", Text: "over the cryptoperiod"},
	{Class: "idle", Text: "not signing"},
	{Class: "limit", Text: "rotation period"},
}
