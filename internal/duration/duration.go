// Package duration parses and formats the durations that people write and read.
package duration

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// Remedy says how to correct text that [Parse] rejects.
const Remedy = "use a number and a unit, such as 30s, 5m, 24h or 90d; days are whole and come first, as in 1d12h"

// daysPattern captures the sign, the days, and any smaller units.
var daysPattern = regexp.MustCompile(`^([-+]?)(\d+)d(\d.*[hms])?$`)

// Parse is like [time.ParseDuration], but text may start with a whole number of days, as in
// 90d or 1d12h. A day is 24 hours.
func Parse(text string) (time.Duration, error) {
	parts := daysPattern.FindStringSubmatch(text)
	if parts == nil {
		return time.ParseDuration(text)
	}

	rest, err := time.ParseDuration(cmp.Or(parts[3], "0s"))
	if err != nil {
		return 0, err
	}
	days, err := strconv.ParseInt(parts[2], 10, 64)
	if err != nil || time.Duration(days) > (math.MaxInt64-rest)/day {
		return 0, fmt.Errorf("duration %q is too long", text)
	}

	d := time.Duration(days)*day + rest
	if parts[1] == "-" {
		return -d, nil
	}
	return d, nil
}

// Format formats d exactly and without trailing zero units, as in 24h or 1h30m. It is for
// settings, files and JSON. It never uses days, which scripts may not parse.
func Format(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// units holds the units of an approximate duration, largest first.
var units = []struct {
	size time.Duration
	name string
}{{day, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}}

// Short approximates an age or a wait, using its largest nonzero unit and the next smaller
// one, as in 12d3h or 1h30m. It rounds down, and omits the smaller unit if its value is zero.
func Short(d time.Duration) string {
	text := ""
	for _, unit := range units {
		started := text != ""
		if n := d / unit.size; n != 0 {
			text += fmt.Sprintf("%d%s", n, unit.name)
		}
		if started {
			break
		}
		d %= unit.size
	}
	return cmp.Or(text, "0s")
}
