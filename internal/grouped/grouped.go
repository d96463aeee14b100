// Package grouped formats integers with digit grouping.
package grouped

import "strconv"

// Thousands formats n with commas as thousands separators, as in 12,000. n must not be
// negative.
func Thousands[N int | uint64](n N) string {
	text := strconv.FormatUint(uint64(n), 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Plural formats n followed by the singular or plural phrase, as in "1 record is" or "1,200
// records are".
func Plural[N int | uint64](n N, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return Thousands(n) + " " + plural
}
