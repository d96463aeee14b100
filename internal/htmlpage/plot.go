package htmlpage

import (
	"strconv"
	"strings"
	"time"

	"signet/internal/grouped"
)

// Plot is a picture in SVG. Horizontal positions are in percent of its width, so that it fits every
// screen. Vertical positions and the size of the letters are in pixels.
type Plot struct {
	ID, Title string
	Desc      string // a sentence with what the plot shows, for screen readers
	Height    int
	Rects     []Rect
	Lines     []Line
	Dots      []Dot
	Texts     []Text
}

// Rect is a bar. Y and H may have decimals, because the height of a bar is computed from its number. So
// they are texts, while all other vertical positions are whole numbers.
type Rect struct {
	X, W  string // position and width
	Y, H  string // position and height
	Class string
	Tip   string // shown while the mouse is over the bar
}

// Line is a limit or an axis.
type Line struct {
	X1, X2 string
	Y1, Y2 int
	Class  string
}

// Dot is a circle.
type Dot struct {
	X     string // X and Y are the position of the middle
	Y     int
	R     int // the radius
	Class string
}

// Text is a label.
type Text struct {
	X      string
	Y      int    // of the baseline
	Anchor string // which part of the text is at X: start, middle or end
	Class  string
	Text   string
}

// gutter is the room on the left for the numbers of the vertical axis, in percent.
const gutter = 12.0

func percent(x float64) string { return strconv.FormatFloat(x, 'f', 3, 64) + "%" }

func pixels(y float64) string { return strconv.FormatFloat(y, 'f', 2, 64) }

// sentence joins the parts of a plot's description.
func sentence(parts []string) string { return strings.Join(parts, "; ") + "." }

// nextRound returns a round number that is not less than n, such as 25 for 21, or 2500 for 2100. It
// is for the end of an axis.
func nextRound(n uint64) uint64 {
	power := uint64(1)
	for n/power >= 100 {
		power *= 10
	}
	for _, f := range []uint64{1, 2, 3, 4, 5, 6, 8, 10, 12, 15, 20, 25, 30, 40, 50, 60, 80, 100} {
		if f*power >= n {
			return f * power
		}
	}
	return n // n is over 15e18, and the next round number does not fit into a uint64
}

// addAxis draws the lines for 0 and for the highest number of the vertical axis.
func (p *Plot) addAxis(top, bottom int, highest uint64) {
	p.Lines = append(p.Lines,
		Line{X1: percent(gutter), X2: "100%", Y1: top, Y2: top, Class: "grid"},
		Line{X1: percent(gutter), X2: "100%", Y1: bottom, Y2: bottom, Class: "axis"})
	x := percent(gutter - 1)
	const halfDigit = 4 // a number stands this much lower than its line, so that the line points at its middle
	p.Texts = append(p.Texts,
		Text{X: x, Y: top + halfDigit, Anchor: "end", Class: "soft", Text: short(highest)},
		Text{X: x, Y: bottom + halfDigit, Anchor: "end", Class: "soft", Text: "0"})
}

// short returns a number with the unit T, G, M or k, such as 1.5M.
func short(n uint64) string {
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

// twoDigits rounds a number down to its first two digits, so that short writes it in few
// characters.
func twoDigits(n uint64) uint64 {
	unit := uint64(1)
	for n/unit >= 100 {
		unit *= 10
	}
	return n / unit * unit
}

// Value is a number with its name.
type Value struct {
	Name string // may be text that other people chose: Bars passes it through [Display]
	N    uint64
}

// Bars draws a horizontal bar for each value, with its name above it.
func Bars(id, title string, values []Value) *Plot {
	const (
		rowHeight  = 34
		nameWidth  = 230 // in pixels; the rest of the row is for the number
		nameLength = 60  // in characters, in texts that need not fit into the row
	)
	p := &Plot{ID: id, Title: title, Height: rowHeight*len(values) + 2}
	highest := uint64(1)
	for _, v := range values {
		highest = max(highest, v.N)
	}
	var words []string
	for i, v := range values {
		top := i * rowHeight
		name := Display(v.Name, nameLength)
		number := grouped.Thousands(v.N)
		p.Texts = append(p.Texts,
			Text{X: "0", Y: top + 13, Anchor: "start", Class: "name", Text: fitWidth(v.Name, nameWidth)},
			Text{X: "100%", Y: top + 13, Anchor: "end", Class: "soft", Text: number})
		width := max(0.4, 100*float64(v.N)/float64(highest)) // at least 0.4 percent, to be seen
		p.Rects = append(p.Rects, Rect{X: "0", W: percent(width), Y: strconv.Itoa(top + 19), H: "10", Class: "mark c0", Tip: name + ": " + number})
		words = append(words, name+": "+number)
	}
	p.Desc = sentence(words)
	return p
}

// AgeItem is something with an age, such as a key version, and the limit for its age.
type AgeItem struct {
	Name       string // may be text that other people chose: Ages passes it through [Display], and shortens it
	Suffix     string // stands behind the name, and is never shortened
	Age, Limit time.Duration
	Class      string
	Verdict    string // how the age compares with the limit, for the description
}

// Ages draws a horizontal bar for the age of each item, with a mark at its own limit. Only the first
// twelve items are drawn. A vertical line through all rows shows commonLimit, and is labelled with
// limitName. Ages returns nil if there are no items.
func Ages(id, title string, items []AgeItem, commonLimit time.Duration, limitName string) *Plot {
	const (
		rowsMax   = 12
		rowHeight = 36
		firstTop  = 24  // above the first row is the label of the common limit
		nameWidth = 130 // in pixels; the rest of the row is for the field What and the age
	)
	if len(items) == 0 {
		return nil
	}
	shown := items[:min(len(items), rowsMax)]
	longest := commonLimit
	for _, a := range shown {
		longest = max(longest, a.Age)
	}
	const room = 1.04 // leaves some room at the right of the longest bar
	position := func(d time.Duration) float64 { return 100 * float64(d) / (float64(longest) * room) }
	limitX := percent(position(commonLimit))

	p := &Plot{ID: id, Title: title, Height: firstTop + rowHeight*len(shown) + 4}
	p.Texts = append(p.Texts, Text{X: limitX, Y: 12, Anchor: "end", Class: "soft", Text: limitName + ": " + Age(commonLimit)})
	var words []string
	for i, a := range shown {
		top := firstTop + i*rowHeight
		name := fitWidth(a.Name, nameWidth) + " " + a.Suffix
		age := Age(a.Age)
		p.Texts = append(p.Texts,
			Text{X: "0", Y: top + 10, Anchor: "start", Class: "name", Text: name},
			Text{X: percent(94), Y: top + 10, Anchor: "end", Class: "soft", Text: age})
		width := max(0.4, position(a.Age)) // at least 0.4 percent, to be seen
		p.Rects = append(p.Rects, Rect{X: "0", W: percent(width), Y: strconv.Itoa(top + 16), H: "12", Class: "mark " + a.Class, Tip: name + ": " + age})
		ownLimitX := percent(position(a.Limit))
		p.Lines = append(p.Lines, Line{X1: ownLimitX, X2: ownLimitX, Y1: top + 14, Y2: top + 30, Class: "limit"})
		words = append(words, name+": "+age+", "+a.Verdict)
	}
	p.Lines = append(p.Lines, Line{X1: limitX, X2: limitX, Y1: 16, Y2: p.Height - 2, Class: "crypto"})
	p.Desc = sentence(words)
	return p
}

// AgeLegend says what the colours of [Ages] mean.
var AgeLegend = []LegendEntry{
	{Class: "good", Text: "within limits"},
	{Class: "warn", Text: "over the rotation period"},
	{Class: "bad", Text: "over the cryptoperiod"},
	{Class: "idle", Text: "signs no more"},
	{Class: "limit", Text: "rotation period"},
}
