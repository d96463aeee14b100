package clients

import (
	"regexp"
	"testing"
)

// The regular expression states the rule, but is too slow for large files.
func FuzzWithoutComments(f *testing.F) {
	for _, text := range []string{
		"", "#", "# a\n# b\r\nc", "a#b #c #d\ne", "a,#b\r[#c\n{#d\t#e\n\f#f", "a\u00a0#b\n\u2028#c\n\v#d\u0085#e", "a \x00#\x00b\n\xff#c", "a##",
	} {
		f.Add(text)
	}
	comment := regexp.MustCompile(`(^|[\s\pZ,\[])#[^\r\n]*`)
	f.Fuzz(func(t *testing.T, text string) {
		if got, want := withoutComments(text), comment.ReplaceAllString(text, "$1"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	})
}
