package logsafe

import (
	"fmt"
	"slices"
	"unicode"
)

// minShown is how many characters of a value a message shows, even if it truncates the value.
const minShown = 200

// Difference returns a note for the end of a message that shows both got and want, such as
// " (character 2 is U+0075 'u', not U+00FC 'ü')". It returns "" if a reader can see where they
// first differ.
//
// Any character outside ASCII may be invisible, combine with its neighbor or resemble another.
// Naming one character tells the values apart, whereas escaping them would make most
// languages unreadable.
func Difference(got, want string) string { return ListDifference([]string{got}, []string{want}) }

// ListDifference is like [Difference] for a message that shows several values on either side.
// It ignores values that are on both sides, and describes the most similar pair that needs a note.
func ListDifference(got, want []string) (note string) {
	best := -1
	for _, g := range got {
		if slices.Contains(want, g) {
			continue
		}
		for _, w := range want {
			if text, shared := describeDifference(g, w); text != "" && shared > best && !slices.Contains(got, w) {
				note, best = text, shared
			}
		}
	}
	return note
}

// describeDifference returns the note for two unequal values, and the number of characters that
// they share at their start and end.
func describeDifference(got, want string) (note string, shared int) {
	if got == "" || want == "" { // a message may call it missing
		return "", 0
	}
	a, b := []rune(MaskSecrets(got)), []rune(MaskSecrets(want))
	if slices.Equal(a, b) {
		return " (they differ in a masked secret)", len(a)
	}

	shorter := min(len(a), len(b))
	prefix, suffix := 0, 0
	for prefix < shorter && a[prefix] == b[prefix] {
		prefix++
	}
	for prefix+suffix < shorter && a[len(a)-1-suffix] == b[len(b)-1-suffix] {
		suffix++
	}

	a, b = a[prefix:], b[prefix:]
	visible := func(rest []rune) bool { return len(rest) == 0 || rest[0] <= unicode.MaxASCII }
	if prefix < minShown && visible(a) && visible(b) {
		return "", 0
	}
	return fmt.Sprintf(" (character %d is %s, not %s)", prefix+1, nameFirst(a), nameFirst(b)), prefix + suffix
}

func nameFirst(text []rune) string {
	if len(text) == 0 {
		return "the end"
	}
	return fmt.Sprintf("%#U", text[0]) // shows the character itself only if it is printable
}
