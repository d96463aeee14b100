package clientcmd

import (
	"errors"
	"strings"
	"time"

	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/internal/duration"
	"signet/internal/strictyaml"
)

// expiresUsage is the usage of --expires.
const expiresUsage = "make the new secret expire at this `TIME`, such as 90d, 12h or 2027-03-31 (default: never)"

// An expiryFlag is a flag whose value is a time in the future. It is zero if the flag is unset.
type expiryFlag time.Time

func (f *expiryFlag) Type() string { return "time" }

func (f *expiryFlag) String() string {
	if time.Time(*f).IsZero() {
		return ""
	}
	return clients.FormatExpiry(time.Time(*f))
}

func (f *expiryFlag) Set(text string) error {
	t, err := parseExpiry(text, time.Now())
	*f = expiryFlag(t)
	return err
}

// parseExpiry parses a duration, which counts from now, or else a date or time as the
// clients file has it.
func parseExpiry(text string, now time.Time) (time.Time, error) {
	t, err := clients.ParseExpiry(text)
	if errors.Is(err, strictyaml.ErrAmbiguousTime) {
		return time.Time{}, err
	}

	if d, durationErr := duration.Parse(text); durationErr == nil {
		// Someone who writes 3m for a secret's lifetime may mean months.
		if !strings.ContainsAny(text, "dh") && strings.HasSuffix(text, "m") {
			return time.Time{}, errors.New("m could mean minutes or months; write minutes as in 0h30m, or use days as in 90d")
		}
		t, err = now.Add(d), nil
	}
	if err != nil {
		return time.Time{}, errors.New("use a number of days such as 90d, a duration such as 12h, a date such as 2027-03-31 (its start, in UTC) or an RFC 3339 time")
	}

	if t = t.UTC().Truncate(time.Second); !t.After(now) {
		return time.Time{}, errors.New("the time must be in the future")
	}
	return t, nil
}

// describeExpiry returns a phrase such as "expires at 2027-03-31 00:00:00 UTC, in 90d".
func describeExpiry(t, now time.Time) string {
	if !t.After(now) {
		return "expired at " + cli.Time(t)
	}
	// Rounding makes 90d read as 90d, although a moment has passed since the flag was parsed.
	remaining := t.Sub(now)
	if remaining > time.Hour {
		remaining = remaining.Round(time.Minute)
	}
	return "expires at " + cli.Time(t) + ", in " + duration.Short(remaining)
}
