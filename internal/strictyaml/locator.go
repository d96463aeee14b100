package strictyaml

import (
	"strings"

	"go.yaml.in/yaml/v4"
)

const space = " \t\r\n"

// A locator sets the spans of a tree's nodes by following them through the text, because the
// library does not say where a value ends.
type locator struct {
	text     string
	at       int // the end of the last token
	comments []Span
	lost     bool // the text did not continue as the tree does
}

// locate locates root and its descendants in text.
func locate(text string, root *node) *locator {
	l := &locator{text: text, at: len(text) - len(strings.TrimPrefix(text, "\ufeff"))}
	for l.acceptMarker() {
	}
	l.locate(root)
	for l.acceptMarker() {
	}
	l.lost = l.lost || l.advance() < len(text)
	return l
}

// acceptMarker skips a directive, or the start or end of a document, if one comes next.
func (l *locator) acceptMarker() bool {
	if l.accept("%") {
		l.at = lineEnd(l.text, l.at)
		return true
	}
	return l.accept("---") || l.accept("...")
}

func (l *locator) locate(n *node) {
	n.markEnd = l.at
	start := nextToken(l.text, l.at)
	for range n.properties {
		l.skipName()
	}

	switch {
	case n.form == yaml.AliasNode:
		l.skipName()
	case n.form == yaml.MappingNode:
		l.mapping(n)
	case n.form == yaml.SequenceNode:
		l.list(n)
	case n.isQuoted():
		l.skipQuoted()
	case n.isBlock():
		l.skipName() // the header, such as |-
		if rest := strings.TrimLeft(l.text[l.at:], " \t"); strings.HasPrefix(rest, "#") {
			l.comments = append(l.comments, Span{len(l.text) - len(rest), lineEnd(l.text, l.at)})
			l.at = lineEnd(l.text, l.at)
		}
		l.skipText(n.text)
	case n.text != "":
		l.advance()
		l.skipText(n.text)
	}
	n.span = Span{min(start, l.at), l.at}
}

func (l *locator) mapping(n *node) {
	inBraces := n.isFlow() && l.accept("{") // [a: b] has none
	for i := 0; i < len(n.items); i += 2 {
		if !strings.HasPrefix(n.items[i].text, "?") {
			l.accept("?")
		}
		l.locate(&n.items[i])
		l.accept(":")
		l.locate(&n.items[i+1])
		if inBraces {
			l.accept(",")
		}
	}
	if inBraces {
		l.expect("}")
	}
}

func (l *locator) list(n *node) {
	if !n.isFlow() {
		for i := range n.items {
			l.expect("-")
			l.locate(&n.items[i])
		}
		return
	}

	l.expect("[")
	for i := range n.items {
		l.locate(&n.items[i])
		l.accept(",")
	}
	l.expect("]")
}

// advance moves to the next token, records the comments on the way, and returns the new offset.
func (l *locator) advance() int {
	for l.at = skipSpace(l.text, l.at); strings.HasPrefix(l.text[l.at:], "#"); {
		end := lineEnd(l.text, l.at)
		l.comments = append(l.comments, Span{l.at, end})
		l.at = skipSpace(l.text, end)
	}
	return l.at
}

// accept skips token if it comes next, and reports whether it does.
func (l *locator) accept(token string) bool {
	found := strings.HasPrefix(l.text[nextToken(l.text, l.at):], token)
	if found {
		l.at = l.advance() + len(token)
	}
	return found
}

func (l *locator) expect(token string) { l.lost = !l.accept(token) || l.lost }

// skipName skips an anchor, an alias or a tag.
func (l *locator) skipName() { l.at = nameEnd(l.text, l.advance()) }

func (l *locator) skipQuoted() {
	end, closed := quotedEnd(l.text, l.advance())
	l.at, l.lost = end, l.lost || !closed
}

// skipText skips a string without escapes, which differs from its value only in whitespace.
func (l *locator) skipText(value string) {
	for i := range len(value) {
		if isSpace(value[i]) {
			continue
		}
		if l.at = skipSpace(l.text, l.at); l.at == len(l.text) || l.text[l.at] != value[i] {
			l.lost = true
			return
		}
		l.at++
	}
}

func skipSpace(text string, at int) int {
	for at < len(text) && isSpace(text[at]) {
		at++
	}
	return at
}

// nextToken returns the offset of the first character from at onward that is neither whitespace
// nor part of a comment.
func nextToken(text string, at int) int {
	for at = skipSpace(text, at); strings.HasPrefix(text[at:], "#"); {
		at = skipSpace(text, lineEnd(text, at))
	}
	return at
}

// nameEnd returns the end of the anchor, alias or tag that starts at the given offset.
func nameEnd(text string, at int) int {
	for at < len(text) && strings.IndexByte(space+",[]{}", text[at]) < 0 {
		at++
	}
	return at
}

// quotedEnd returns the end of the string whose opening quote is at start, or else of the text.
func quotedEnd(text string, start int) (end int, closed bool) {
	for i := start + 1; i < len(text); i++ {
		switch quote := text[start]; {
		case quote == '"' && text[i] == '\\', quote == '\'' && strings.HasPrefix(text[i:], "''"):
			i++
		case text[i] == quote:
			return i + 1, true
		}
	}
	return len(text), false
}

func lineEnd(text string, at int) int {
	if n := strings.IndexAny(text[at:], "\r\n"); n >= 0 {
		return at + n
	}
	return len(text)
}
