package cli

import (
	"testing"
	"time"
)

func TestRelativeTimes(t *testing.T) {
	t.Parallel()
	for text, age := range map[string]time.Duration{"1h": time.Hour, "1h30m": 90 * time.Minute, "7d": 7 * 24 * time.Hour} {
		earliest := time.Now().Add(-age - time.Second)
		got, err := ParseTime("since", text)
		if err != nil {
			t.Fatalf("ParseTime(%q): %v", text, err)
		}
		if got.Before(earliest) || got.After(time.Now().Add(-age)) {
			t.Errorf("ParseTime(%q) = %v, want %v ago", text, got, age)
		}
	}
	for _, text := range []string{"0", "0s", "-1h", "1", "d", "1w", "999999999d", "1h ago"} {
		if got, err := ParseTime("since", text); err == nil {
			t.Errorf("ParseTime(%q) = %v, want an error", text, got)
		}
	}
}
