package htmlpage

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"signet/internal/grouped"
)

// Display returns text that other people chose in a form that cannot mislead a reader of the page.
// It writes characters that are invisible, or that change the direction of writing, as \u and their
// number. It keeps only two accents on a letter, because more would cover other lines. It cuts the
// text after about limit characters.
func Display(text string, limit int) string {
	var b strings.Builder
	written, accents := 0, 0
	for _, r := range text {
		if unicode.Is(unicode.M, r) {
			accents++
		} else {
			accents = 0
		}
		if accents > 2 {
			continue
		}
		written++
		if written > limit {
			b.WriteRune('…')
			break
		}
		if r != ' ' && !unicode.IsPrint(r) {
			fmt.Fprintf(&b, "\\u%04x", r)
			written += len(`\u0000`) - 1 // one was counted above
			continue
		}
		b.WriteRune(r)
	}
	return b.String()
}

// fontSize is the size of the letters in plots, in pixels.
const fontSize = 12.0

// fitWidth returns text as Display does, shortened to a width in pixels. The width of the letters
// depends on the browser's font, so fitWidth can only estimate it.
func fitWidth(text string, pixels float64) string {
	var b strings.Builder
	for _, r := range Display(text, 200) {
		pixels -= widthOf(r)
		if pixels < fontSize { // the ellipsis would not fit behind it
			return b.String() + "…"
		}
		b.WriteRune(r)
	}
	return b.String()
}

// widthOf estimates the width of a character, in pixels.
func widthOf(r rune) float64 {
	const lastLatin, firstHangul = 0x24f, 0x1100
	switch {
	case r >= firstHangul: // ideographs and emoji too; some of the others are narrower
		return 1.1 * fontSize
	case strings.ContainsRune("MWmw@%—…", r), unicode.IsUpper(r):
		return 0.9 * fontSize
	case unicode.Is(unicode.M, r): // an accent on the letter before
		return 0
	case r <= lastLatin:
		return 0.6 * fontSize
	}
	return 0.8 * fontSize
}

// Plural returns a number with its noun, such as "1 token" or "2 tokens".
func Plural[N int | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return grouped.Thousands(n) + " " + many
}

// Timestamp returns a time in UTC, to the second; "unknown" for the zero time.
func Timestamp(t time.Time) string {
	if t.IsZero() {
		return "unknown"
	}
	return t.UTC().Format("2006-01-02 15:04:05")
}

// Age returns a duration as text, such as "49 days". It uses the largest unit of which the duration
// has at least two, so it writes 47 hours and not 1 day.
func Age(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return grouped.Thousands(int(d.Hours()/24)) + " days"
	case d >= 2*time.Hour:
		return strconv.Itoa(int(d.Hours())) + " hours"
	case d >= 2*time.Minute:
		return strconv.Itoa(int(d.Minutes())) + " minutes"
	default:
		return strconv.Itoa(int(d.Seconds())) + " seconds"
	}
}

// Table is a table of a page.
type Table struct {
	Caption string
	Head    []Column
	Rows    [][]Field // the first field of a row is its heading
	Note    string    // stands below the table
}

// Column is the heading of a column.
type Column struct {
	Name   string
	Number bool // the column has numbers
}

// Field is one cell. Its class is a colour (good, warn or bad), "whole" if the text must stay on
// one line, or "".
type Field struct {
	Text   string
	Number bool
	Class  string
}

// TextColumns returns the headings of columns with text.
func TextColumns(names ...string) []Column {
	out := make([]Column, len(names))
	for i, n := range names {
		out[i].Name = n
	}
	return out
}

// NumberColumns returns the headings of columns with numbers.
func NumberColumns(names ...string) []Column {
	out := TextColumns(names...)
	for i := range out {
		out[i].Number = true
	}
	return out
}

// Plain returns a field with text.
func Plain(s string) Field { return Field{Text: s} }

// Number returns a field with a number.
func Number[N int | uint64](n N) Field { return Field{Text: grouped.Thousands(n), Number: true} }

// At returns a field with a time.
func At(t time.Time) Field { return Field{Text: Timestamp(t), Class: "whole"} }

// Classes returns the classes of the field for the style sheet.
func (f Field) Classes() string {
	if f.Number {
		return strings.TrimSpace("number " + f.Class)
	}
	return f.Class
}
