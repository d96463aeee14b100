package strictyaml

import (
	"regexp"
	"strings"
	"unicode"
)

const (
	curlyQuotes  = "“”„‘’‚"
	quotesRemedy = "remove them, or use straight quotes"
)

// inCurlyQuotes matches text that a word processor has quoted. It does not match an apostrophe.
var inCurlyQuotes = regexp.MustCompile(`^[` + curlyQuotes + `].*[` + curlyQuotes + `"']$`)

// CheckQuotes returns a description of the problem if text contains curly quotes, which
// YAML treats as ordinary characters. Otherwise it returns "".
func CheckQuotes(text string) (problem string) {
	if !isASCII(text) && strings.ContainsAny(text, curlyQuotes) {
		return "contains curly quotes, possibly pasted from a web page"
	}
	return ""
}

// CheckPunctuation describes the problem if text ends in a comma or is enclosed in curly quotes.
// Such punctuation was meant as syntax, but has become part of the value. Both results are empty
// if there is no problem.
func CheckPunctuation(text string) (problem, remedy string) {
	switch {
	case strings.HasSuffix(text, ","):
		return "ends in a comma", "remove the comma"
	case !isASCII(text) && inCurlyQuotes.MatchString(text):
		return CheckQuotes(text), quotesRemedy
	}
	return "", ""
}

// CheckName is like [CheckPunctuation] for an audience or a scope, which must not have a curly
// quote anywhere.
func CheckName(text string) (problem, remedy string) {
	if problem := CheckQuotes(text); problem != "" {
		return problem, quotesRemedy
	}
	return CheckPunctuation(text)
}

// checkWhitespace is like [CheckPunctuation] for whitespace that was meant as layout, but has become
// part of an unquoted string.
func checkWhitespace(text string) (problem, remedy string) {
	switch {
	case strings.TrimSpace(text) != text: // YAML has removed any plain spaces
		return CheckInvisible(text), "replace it with a plain space, or quote the string if it belongs there"
	case strings.Contains(text, "\n\n"):
		return "continues after several blank lines", "add the missing comma or dash, or quote the string"
	}
	return "", ""
}

// checkUnquoted applies checkWhitespace and [CheckPunctuation] to a string that is not in straight
// quotes, and reports whether the string is valid.
func (d *Document) checkUnquoted(at Position, n *node) bool {
	if !n.isPlain() {
		return true
	}
	problem, remedy := checkWhitespace(n.text)
	if problem == "" {
		problem, remedy = CheckPunctuation(n.text)
	}
	if problem != "" {
		d.Reject(at, problem, remedy)
	}
	return problem == ""
}

// isASCII spares most strings the slower search for curly quotes.
func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII })
}
