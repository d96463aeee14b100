package logsafe

import (
	"regexp"
	"slices"
	"strconv"
)

// maxEscapes bounds the result of [Originals], which doubles with each escape.
const maxEscapes = 8

var (
	maskedSecret   = regexp.MustCompile(prefixPattern + `\.\.\.`)
	possibleEscape = regexp.MustCompile(`\\u[0-9a-f]{4}`)
)

// IsMasked reports whether text contains what [Text] leaves of a secret.
func IsMasked(text string) bool { return maskedSecret.MatchString(text) }

// Originals returns the strings that [Text] turns into text, including text itself. There can
// be several, because Text does not escape backslashes: CORP\u200e1 may be a Windows name.
//
// The list is incomplete if text is masked or has more than maxEscapes escapes. It then still
// has the strings in which no escape and every escape is undone.
func Originals(text string) (all []string, complete bool) {
	escapes := slices.DeleteFunc(possibleEscape.FindAllStringIndex(text, -1), func(at []int) bool {
		s := text[at[0]:at[1]]
		return unescape(s) == s
	})
	if len(escapes) > maxEscapes {
		return []string{text, possibleEscape.ReplaceAllStringFunc(text, unescape)}, false
	}
	all = []string{text}
	for _, at := range slices.Backward(escapes) { // so that the remaining offsets stay valid
		for _, s := range all {
			all = append(all, s[:at[0]]+unescape(s[at[0]:at[1]])+s[at[1]:])
		}
	}
	return all, !IsMasked(text)
}

// unescape returns the character that [Text] writes as escape, or else escape itself.
func unescape(escape string) string {
	if s, err := strconv.Unquote(`"` + escape + `"`); err == nil && Text(s) == escape {
		return s
	}
	return escape
}
