package cli

import (
	"cmp"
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
