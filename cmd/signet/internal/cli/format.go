package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"signet/internal/humanize"
)

// KeyVersion formats a key version, or returns [None] for 0.
func KeyVersion(n int) string {
	if n == 0 {
		return None
	}
	return strconv.Itoa(n)
}

// FormatDuration formats d using its largest nonzero unit and the next smaller one, as in
// 12d3h or 1h30m. It rounds down, and omits the smaller unit if its value is zero.
func FormatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	parts := []string{
		fmt.Sprintf("%dd", d/day),
		fmt.Sprintf("%dh", d%day/time.Hour),
		fmt.Sprintf("%dm", d%time.Hour/time.Minute),
		fmt.Sprintf("%ds", d%time.Minute/time.Second),
	}

	isZero := func(part string) bool { return part[0] == '0' }
	for i, part := range parts {
		if isZero(part) {
			continue
		}
		if i+1 < len(parts) && !isZero(parts[i+1]) {
			return part + parts[i+1]
		}
		return part
	}
	return "0s"
}

// Plural formats a count with the singular or plural of noun, as in "1 finding" or "2
// findings". Unlike humanize.Plural, it omits thousands separators, because scripts read
// command output.
func Plural[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// None is the placeholder printed for a value that is unknown or not applicable.
const None = "-"

// OrNone returns text, or [None] if text is empty.
func OrNone(text string) string { return cmp.Or(text, None) }

// Time formats t for a sentence, as in "2027-01-02 16:45:19 UTC", or returns [None] for the zero
// time.
func Time(t time.Time) string {
	if t.IsZero() {
		return None
	}
	return humanize.TimeWithZone(t)
}

// proseTimePattern matches a time in UTC that is part of a sentence. It does not match the value of
// a flag, or the start of a range.
var proseTimePattern = regexp.MustCompile(`((?:\b(?:at|to|and|cover)| until) |\()(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:Z| UTC)?([ ,;:)]|$)`)

// StandardTimes rewrites the times in a message as [Time] formats them. It is for the messages that
// also appear in JSON or in stored results, where they must not change.
func StandardTimes(message string) string {
	return proseTimePattern.ReplaceAllString(message, "${1}${2} ${3} UTC${4}")
}

// UTC formats t for a table or the start of a range, without naming the zone. It returns
// [None] for the zero time.
func UTC(t time.Time) string {
	if t.IsZero() {
		return None
	}
	return humanize.Time(t)
}

// Sanitize replaces non-printable characters with question marks, so that untrusted strings
// from Redis or a log cannot control the terminal.
func Sanitize(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}
