package doctest

import (
	"cmp"
	"regexp"
	"testing"
	"time"
)

// An Event is a row of a worked example's table. Its text is the row without the first cell.
type Event struct {
	Page

	At time.Time
}

// eventRow captures a row's day, if any, its hour and minute, its second, if any, and its
// other cells.
var eventRow = regexp.MustCompile(`(?m)^\| (?:([\w ]+),? )?(\d\d:\d\d)(:\d\d)? \| (.*) \|$`)

// Timeline returns the rows whose first cell is a time, such as "November 15, 14:02" or
// "Monday 18:00". A time without a day is on the previous row's day. The rows are moved so
// that the first is on the day that begins at midnight. There must be at least one.
func (p Page) Timeline(tb testing.TB, midnight time.Time) (events []Event) {
	tb.Helper()
	var first, day int
	for i, m := range eventRow.FindAllStringSubmatch(p.Text, -1) {
		if m[1] != "" {
			day = dayNumber(tb, m[1])
		}
		if i == 0 {
			first = day
		}
		clock, err := time.Parse(time.TimeOnly, m[2]+cmp.Or(m[3], ":00"))
		if err != nil {
			tb.Fatalf("%s: %v", p.Name, err)
		}

		at := midnight.AddDate(0, 0, day-first).Add(clock.Sub(clock.Truncate(24 * time.Hour)))
		events = append(events, Event{Page: Page{Name: p.Name + ", the row for " + m[2] + m[3], Text: m[4]}, At: at})
	}
	if len(events) == 0 {
		tb.Fatalf("%s has no table of times", p.Name)
	}
	return events
}

// dayNumber returns a weekday's number in the week, or a date's number in the year.
func dayNumber(tb testing.TB, name string) int {
	tb.Helper()
	for day := range time.Weekday(7) {
		if day.String() == name {
			return int(day)
		}
	}
	date, err := time.Parse("January 2", name)
	if err != nil {
		tb.Fatal(err)
	}
	return date.YearDay()
}
