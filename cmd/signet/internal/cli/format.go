package cli

import (
	"fmt"
	"strconv"
	"time"
)

// KeyVersion formats a key version, or returns [None] for 0.
func KeyVersion(n int) string {
	if n == 0 {
		return None
	}
	return strconv.Itoa(n)
}

// FormatDuration formats d in its two largest adjacent units, such as 12d3h or 1h30m. It
// rounds down and omits the second unit if that is zero.
func DurationText(d time.Duration) string {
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
