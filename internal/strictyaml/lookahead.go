package strictyaml

// The library keeps every token of a list or mapping in brackets until it knows that no colon
// follows, which would make the whole a key. That takes up to 900 bytes for each value. It needs no
// such lookahead if the opening bracket follows a colon or a document marker.

import (
	"regexp"
	"strings"

	"signet/internal/humanize"
)

// maxLookahead limits the values in such a list or mapping. It allows for a client with 5,000 rules.
const maxLookahead = 50_000

// topLevelKey matches a key at the start of a line, and the comments up to its value. It cannot be
// part of a block string, whose lines are indented.
var topLevelKey = regexp.MustCompile(`^(["']?\w+["']?:)\s(\s|#.*\n)*$`)

// limitLookahead returns a text with the same values, in which nothing exceeds maxLookahead.
// Formatters put a long list's bracket on its own line, so for a top-level key it moves the bracket up.
func limitLookahead(text string) (string, *syntaxError) {
	for {
		colon, bracket, found := findLongLookahead(text)
		if !found {
			return text, nil
		}

		key := topLevelKey.FindStringSubmatch(text[lineStart(text, colon):bracket])
		if key == nil {
			return "", &syntaxError{
				line:    strings.Count(text[:bracket], "\n") + 1,
				problem: "the list or mapping that starts here has more than " + humanize.Thousands(maxLookahead) + " values",
				remedy:  "add its closing bracket if that is missing, or quote the string if the bracket is part of one; otherwise write it without brackets, with one item on each line",
			}
		}
		keyEnd := lineStart(text, colon) + len(key[1])
		text = text[:keyEnd] + " " + text[bracket:bracket+1] + text[keyEnd:bracket] + " " + text[bracket+1:]
	}
}

// findLongLookahead returns the offsets of the first bracket that exceeds maxLookahead, and of the
// last colon before it. It takes an unquoted string's brackets for syntax, which is harmless if they
// are balanced.
func findLongLookahead(text string) (colon, bracket int, found bool) {
	depth := 0
	heldDepth := 0         // the depth inside the bracket that began a lookahead, or zero
	previous := byte('\n') // the last byte of a token, or a line break outside brackets
	tooLong := func(end int) bool {
		return end-bracket > maxLookahead && countValues([]byte(text[bracket:end])) > maxLookahead
	}

	for i := 0; i < len(text); i++ {
		c := text[i]
		startsValue := previous == '\n' || previous == '[' || previous == '{' || previous == ',' ||
			previous == ':' || previous == '-' || previous == '?'
		switch {
		case isSpace(c) && (c != '\n' || depth > 0):
			continue
		case c == '#' && (i == 0 || isSpace(text[i-1])):
			i = lineEnd(text, i) - 1
			continue
		case startsValue && (c == '&' || c == '!'):
			i = nameEnd(text, i) - 1
			continue
		case startsValue && (c == '"' || c == '\''):
			end, _ := quotedEnd(text, i)
			i = end - 1
		case previous == '\n' && strings.HasPrefix(text[i:], "---"):
			i, c = i+2, ':'
		case c == ':' && heldDepth == 0:
			colon = i
		case (c == '[' || c == '{') && (startsValue || depth > 0):
			depth++
			if heldDepth == 0 && previous != ':' {
				heldDepth, bracket = depth, i
			}
		case (c == ']' || c == '}') && depth > 0:
			if depth == heldDepth {
				if tooLong(i) {
					return colon, bracket, true
				}
				heldDepth = 0
			}
			depth--
		}
		previous = c
	}
	return colon, bracket, heldDepth > 0 && tooLong(len(text))
}
