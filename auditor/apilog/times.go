package apilog

import (
	"regexp"
	"strings"
	"time"

	"signet/auditor/logscan"
)

// maxTimeSearch limits the search for a timestamp to this many bytes at the start of a log
// record. Records can be nested, so searching each one in full would take quadratic time.
const maxTimeSearch = 16 << 10

var stripSeparators = strings.NewReplacer("UTC", "Z", "T", "", " ", "", ":", "")

// timeFormats lists the recognized timestamp formats. Formats without a time zone are
// excluded because they are ambiguous.
var timeFormats = []struct {
	pattern *regexp.Regexp
	parse   func(text string) (time.Time, error)
}{
	// RFC 3339, including variants that use spaces, "UTC", or an offset without a colon.
	{regexp.MustCompile(`(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d+)? ?(?:Z|UTC|[+-]\d\d:?\d\d))`), func(text string) (time.Time, error) {
		return time.Parse("2006-01-02150405Z0700", stripSeparators.Replace(text))
	}},
	// The Common Log Format of Apache and nginx.
	{regexp.MustCompile(`\[(\d\d/\w{3}/\d{4}:\d\d:\d\d:\d\d [+-]\d{4})\]`), func(text string) (time.Time, error) {
		return time.Parse("02/Jan/2006:15:04:05 -0700", text)
	}},
	// Unix time in seconds or a finer unit. The first ten digits are the seconds.
	{regexp.MustCompile(`"(?:t|ts|time|timestamp)":\s*(\d{10})`), func(text string) (time.Time, error) {
		return time.Unix(int64(logscan.Text(text).Int()), 0), nil
	}},
}

// LoggedAt returns the first timestamp in the token's log record, which is assumed to be
// the time at which the record was written. It returns the zero time if the timestamp is
// missing or implausible. LoggedAt is slow.
func (t *Token) LoggedAt() time.Time {
	if t.record.loggedAt == nil {
		t.record.loggedAt = new(firstTime(t.record.text))
	}
	return *t.record.loggedAt
}

func firstTime(text []byte) (at time.Time) {
	for _, format := range timeFormats {
		found := format.pattern.FindSubmatchIndex(text)
		if found == nil {
			continue
		}
		if parsed, err := format.parse(string(text[found[2]:found[3]])); err == nil {
			at, text = parsed, text[:found[0]]
		}
	}
	if !logscan.Plausible(at) {
		return time.Time{}
	}
	return at
}
