// Package humanize formats numbers, times and lists for messages.
package humanize

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Thousands formats n with commas as thousands separators, as in 12,000. n must not be
// negative.
func Thousands[N int | uint64](n N) string {
	text := strconv.FormatUint(uint64(n), 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Plural formats n followed by the singular or plural phrase, as in "1 record is" or "1,200
// records are".
func Plural[N int | uint64](n N, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return Thousands(n) + " " + plural
}

// Time formats t in UTC and to the second, without naming the zone.
func Time(t time.Time) string { return t.UTC().Format(time.DateTime) }

// TimeWithZone is like [Time], but appends " UTC".
func TimeWithZone(t time.Time) string { return Time(t) + " UTC" }

// List joins up to limit values and counts the rest, as in "a, b and 3 more".
func List(values []string, limit int) string {
	if len(values) <= limit {
		return strings.Join(values, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(values[:limit], ", "), len(values)-limit)
}
