package release_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Golden files must be stable across runs, so times, random IDs and similar values are
// replaced by placeholders that name their kind, such as <uuid>.

// prose is the placeholder for human-readable text, whose wording may change.
const prose = "<text>"

var onlyDigits = regexp.MustCompile(`^\d+$`)

// textPlaceholder returns s as it is written in a golden file.
func textPlaceholder(s string) string {
	normalized := insertPlaceholders(s)
	switch {
	case onlyDigits.MatchString(normalized):
		return `"<number>"`
	case strings.Contains(s, " "):
		return prose
	}
	return strconv.Quote(normalized)
}

var leadingDigits = regexp.MustCompile(`^\d+`)

// memberPlaceholder returns a JSON member name as it is written in a golden file. Member
// names need placeholders because some of them are kids or key versions.
func memberPlaceholder(name string) string {
	return leadingDigits.ReplaceAllString(insertPlaceholders(name), "<number>")
}

// numberPlaceholder returns the JSON number n as it is written in a golden file. The path
// argument locates the number, as in keys.versions.age_seconds. Version numbers are kept,
// times and durations have dedicated placeholders, and other numbers become <number>.
func numberPlaceholder(path string, n float64) string {
	text := strconv.FormatFloat(n, 'f', -1, 64)
	normalized := insertPlaceholders(text)
	member := path[strings.LastIndexByte(path, '.')+1:]
	seconds := time.Duration(n) * time.Second // only meaningful if n is in seconds
	switch {
	case strings.HasPrefix(path, "clients_changes.") || member == "fingerprint": // a fingerprint can look like a time
	case normalized != text: // a time
		return normalized
	case strings.HasPrefix(member, "age_"): // depends on how long the test has run
		return "<" + formatDuration(seconds.Truncate(precision)) + ">"
	case strings.HasSuffix(member, "_seconds"): // from the configuration
		return "<" + formatDuration(seconds) + ">"
	case strings.HasSuffix(member, "version") || member == "v":
		return text
	}
	return "<number>"
}

// insertPlaceholders replaces the parts of text that vary between runs.
func insertPlaceholders(text string) string {
	for _, r := range replacements {
		text = r.pattern.ReplaceAllStringFunc(text, r.placeholder)
	}
	return text
}

// replacements are applied in order. UUIDs and secrets come first because the base64
// pattern also matches them.
var replacements = []struct {
	pattern     *regexp.Regexp
	placeholder func(found string) string
}{
	{regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`), func(string) string { return "<uuid>" }},
	{regexp.MustCompile(`^day:\d{4}-\d\d-\d\d:\w+$`), func(string) string { return "<day ID>" }},
	// Client secrets start with sgc_ and refresh tokens with sgr_.
	{regexp.MustCompile(`\bsg[cr]_[A-Za-z0-9_-]+`), func(s string) string { return "<" + s[:3] + " secret>" }},
	// The start of a secret's hash, which names the secret.
	{regexp.MustCompile(`sha256:[A-Za-z0-9_-]{3}$`), func(string) string { return "sha256:<start>" }},
	{regexp.MustCompile(`\b\d+\.\d+\.\d+\.\d+\b`), func(string) string { return "<address>" }},
	// Base64 with padding, or base64url.
	{regexp.MustCompile(`^[A-Za-z0-9+/]{22,}={1,2}$|[A-Za-z0-9_-]{22,}`), randomPlaceholder},
	// An RFC 3339 time, or Unix seconds or milliseconds.
	{regexp.MustCompile(`\b(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[-+]\d\d:\d\d)|1[6-9]\d{8}(\d{3})?)\b`), timePlaceholder},
	// A port.
	{regexp.MustCompile(`:\d+$`), func(string) string { return ":<number>" }},
}

// randomPlaceholder returns the placeholder for a random value, a hash or encoded data. A
// string without uppercase letters or digits is assumed to be a long word and is returned
// unchanged.
func randomPlaceholder(s string) string {
	switch {
	case !strings.ContainsAny(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"):
		return s
	case len(s) == 22 || len(s) == 43: // 16 and 32 bytes, in base64url
		return fmt.Sprintf("<%d characters>", len(s))
	}
	return "<characters>"
}

// goldenStart is a time that precedes every timestamp written during TestGolden.
var goldenStart time.Time

// countFromNow moves goldenStart to the present until restore is called. It is for a timestamp
// written at the end of TestGolden, in which the test's duration would pass for a lifetime.
func countFromNow() (restore func()) {
	start := goldenStart
	goldenStart = time.Now().Add(-time.Minute)
	return func() { goldenStart = start }
}

// timePlaceholder returns <time>, <s> or <ms>, depending on the format of s. A time in the
// future is an expiration time. Because lifetimes must not change between releases, the
// placeholder for such a time includes the lifetime, as in <time+24h>.
func timePlaceholder(s string) string {
	var format string
	var at time.Time
	switch n, err := strconv.ParseInt(s, 10, 64); {
	case err != nil:
		format = "time"
		at, _ = time.Parse(time.RFC3339, s)
	case n > 1e12:
		format = "ms"
		at = time.UnixMilli(n)
	default:
		format = "s"
		at = time.Unix(n, 0)
	}
	// Truncation removes the time that elapsed between goldenStart and the moment s was
	// written.
	if lifetime := at.Sub(goldenStart).Truncate(precision); lifetime > 0 {
		format += "+" + formatDuration(lifetime)
	}
	return "<" + format + ">"
}

// precision is the granularity of lifetimes and ages in golden files. It is longer than
// TestGolden takes to write them, so that those values do not depend on the machine's speed.
const precision = 5 * time.Minute

// formatDuration formats d without trailing zero units: 24h, 1h5m, 30s.
func formatDuration(d time.Duration) string {
	switch {
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d%time.Minute == 0: // d.String() ends in 0s, as in 1h5m0s
		return strings.TrimSuffix(d.String(), "0s")
	}
	return d.String()
}
