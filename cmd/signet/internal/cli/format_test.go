package cli

import (
	"testing"
	"time"
)

func TestFormatDuration(t *testing.T) {
	const day = 24 * time.Hour
	for d, want := range map[time.Duration]string{
		0:                                  "0s",
		time.Second:                        "1s",
		61 * time.Second:                   "1m1s",
		time.Hour:                          "1h",
		90 * time.Minute:                   "1h30m",
		25 * time.Hour:                     "1d1h",
		day + time.Minute:                  "1d",
		12*day + 3*time.Hour + time.Minute: "12d3h",
		90 * day:                           "90d",
	} {
		if got := FormatDuration(d); got != want {
			t.Errorf("FormatDuration(%v) = %s, want %s", d, got, want)
		}
	}
}
