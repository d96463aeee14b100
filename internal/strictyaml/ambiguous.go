package strictyaml

// This file rejects the multi-line strings whose whitespace YAML parsers read differently. One of
// those parsers read the files of Signet 0.21.0, so a value could otherwise change with an upgrade.

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

var (
	// loneQuote matches escaped quotes that are the first word of a line.
	loneQuote = regexp.MustCompile(`\n\s*('')+\s`)
	// strayBackslash matches a backslash that only spaces, or a blank line, follow.
	strayBackslash = regexp.MustCompile(`[^\\](\\\\)*\\([ \t]+|\r?\n[ \t]*)\r?\n`)
)

// checkAmbiguous returns the first ambiguous string under root, which is the value of text.
func checkAmbiguous(text string, root *node) *syntaxError {
	if strings.HasSuffix(text, "\n") && !strings.Contains(text, "''") && !strings.Contains(text, `\`) {
		return nil // spares most files the search
	}
	locate(text, root)
	return firstAmbiguous(text, root)
}

func firstAmbiguous(text string, n *node) *syntaxError {
	const oneLine = `write the string on one line in double quotes, with \n for each line break`
	reject := func(problem, remedy string) *syntaxError {
		return &syntaxError{line: n.line, problem: problem + ", which YAML parsers read differently", remedy: remedy}
	}

	switch source := text[n.span.Start:n.span.End]; {
	case n.form == yaml.AliasNode:
		return nil
	case n.style&yaml.SingleQuotedStyle != 0 && loneQuote.MatchString(source):
		return reject("this string has a line whose first word is ''", oneLine)
	case n.style&yaml.DoubleQuotedStyle != 0 && strings.Contains(source, "\n") && strayBackslash.MatchString(source):
		return reject("this string has spaces or a blank line after a line's final backslash", oneLine)
	case n.isBlock() && endsAmbiguously(n, source, text[n.span.End:]):
		return reject("this string ends the file without a line break", "end the file with a line break, and no spaces after it")
	}

	for i := range n.items {
		if failure := firstAmbiguous(text, &n.items[i]); failure != nil {
			return failure
		}
	}
	return nil
}

// endsAmbiguously reports whether the value of a block depends on the file's unterminated last line.
// rest is the text after the block's last visible character.
func endsAmbiguously(n *node, source, rest string) bool {
	switch {
	case strings.HasSuffix(rest, "\n") || skipSpace(rest, 0) < len(rest):
		return false
	case strings.Contains(rest, "\n"): // the last line has only spaces
		return strings.HasSuffix(n.text, "\n\n") || strings.HasSuffix(n.text, " \n")
	}
	return n.style&yaml.FoldedStyle != 0 && strings.Count(source, "\n") > 1
}
