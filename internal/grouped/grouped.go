// Package grouped formats integers with digit grouping.
package grouped

import "strconv"

// Thousands formats n, which must not be negative, with commas, as in 12,000.
func Thousands[N int | uint64](n N) string {
	text := strconv.FormatUint(uint64(n), 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
