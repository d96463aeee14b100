// Package shellword quotes strings for commands that users paste into a shell.
package shellword

import (
	"regexp"
	"strings"
)

// safeWord matches strings that contain no shell metacharacters.
var safeWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Quote returns text as a single shell word. To keep commands readable, it adds quotes only
// when they are needed.
func Quote(text string) string {
	if safeWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
