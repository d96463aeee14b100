
// Plural returns a number and its noun, such as "1 finding" or "2 findings".
func Plural[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// None marks a value that is unknown or not applicable.
const None = "-"

// OrNone returns text, or [None] if it is empty.
func OrNone(text string) string { return cmp.Or(text, None) }

// UTC formats t in UTC, or returns [None] for the zero time.
func UTC(t time.Time) string {
	if t.IsZero() {
		return None
	}
	return t.UTC().Format("2006-01-02 15:04:05")
}

// Sanitize replaces non-printable characters with question marks, so that untrusted strings
// from Redis or a log cannot control the terminal.
func Sanitize(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}
