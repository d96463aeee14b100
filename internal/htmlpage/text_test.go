package htmlpage_test

import (
	"testing"
	"time"

	"signet/internal/htmlpage"
)

func TestUntil(t *testing.T) {
	for d, want := range map[time.Duration]string{
		90 * time.Second:          "90 seconds",
		170 * time.Second:         "3 minutes",
		4*time.Hour - time.Minute: "4 hours",
		4*time.Hour + time.Minute: "4 hours",
		71 * time.Hour:            "3 days",
	} {
		if got := htmlpage.Until(d); got != want {
			t.Errorf("Until(%v) = %q, want %q", d, got, want)
		}
	}
}
