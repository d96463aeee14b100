// Package shellword quotes strings for commands that users paste into a shell.
package shellword

import (
	"regexp"
	"strings"
)

// plain matches strings without shell metacharacters.
var plain = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Quote returns text as a single shell word. For readability, it quotes only when needed.
func Quote(text string) string {
	if plain.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
