package auditcmd

import (
	"errors"
	"time"

	"github.com/spf13/pflag"

	"signet/auditor/logscan"
	"signet/cmd/signet/internal/cli"
)

// periodOptions holds the flags that select the period to examine. Each command adds --since
// and --until itself, because their help text differs.
type periodOptions struct {
	since, until string
	month        month

	span logscan.Span // set by parsePeriod
}

func (o *periodOptions) addMonthFlag(flags *pflag.FlagSet) {
	flags.Var(&o.month, "month", "calendar month in UTC, such as 2026-11, instead of --since and --until; the current month ends now")
}

// parsePeriod sets o.span. A month always has both ends, because with an open end, a
// truncated log would pass for a complete one.
func (o *periodOptions) parsePeriod(now time.Time) (err error) {
	start := o.month.start
	switch {
	case start.IsZero():
		o.span, err = parseTimeSpan(o.since, o.until)
		return err
	case o.since != "" || o.until != "":
		return cli.Usagef("--month sets both ends of the period: use either --month, or --since and --until")
	case !start.Before(now):
		return cli.Usagef("--month %s has not begun: the current month in UTC is %s", &o.month, now.UTC().Format(monthLayout))
	}
	o.span = logscan.Span{From: start, To: start.AddDate(0, 1, 0)}
	if o.span.To.After(now) {
		o.span.To = now.UTC()
	}
	return nil
}

// monthUnfinished reports whether --month names the current month.
func (o *periodOptions) monthUnfinished() bool {
	return !o.month.start.IsZero() && o.span.To.Before(o.month.start.AddDate(0, 1, 0))
}

// parseTimeSpan parses --since and --until. If a flag is omitted, that end of the span is
// unbounded.
func parseTimeSpan(since, until string) (span logscan.Span, err error) {
	span.From, err = cli.ParseTime("since", since)
	if err != nil {
		return span, err
	}
	span.To, err = cli.ParseTime("until", until)
	if err != nil {
		return span, err
	}
	bothGiven := !span.From.IsZero() && !span.To.IsZero()
	if bothGiven && !span.From.Before(span.To) {
		return span, cli.Usagef("--since %s is not before --until %s", since, until)
	}
	return span, nil
}

// A month is the value of --month. It rejects an empty value, so that an unset shell variable
// does not select all time.
type month struct{ start time.Time }

const monthLayout = "2006-01"

// Set implements [pflag.Value].
func (m *month) Set(text string) error {
	start, err := time.Parse(monthLayout, text)
	if err != nil || start.IsZero() {
		return errors.New("use a year and a month, such as 2026-11")
	}
	m.start = start
	return nil
}

// String implements [pflag.Value].
func (m *month) String() string {
	if m.start.IsZero() {
		return ""
	}
	return m.start.Format(monthLayout)
}

// Type implements [pflag.Value].
func (*month) Type() string { return "YYYY-MM" }
