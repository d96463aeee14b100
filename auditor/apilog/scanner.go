package apilog

import (
	"bytes"
	"regexp"
	"strings"
)

// A scanner parses one log entry or CSV row at a time, and records its nesting structure
// and its token-related fields.
type scanner struct {
	ownKIDs map[string]bool
	headers map[string]header // cache of JWS headers, keyed by their encoded form

	nodes  []node // parents precede their children
	fields []field
	// plain is the decoded entry, excluding the parts controlled by the API's callers.
	plain []byte
	line  int // current line, relative to the entry's first line
}

// A node is a part of an entry that can contain fields: the entry itself, a bracketed
// group, or a quoted string.
type node struct {
	parent   int
	opener   byte // opening bracket; zero for the entry and for strings
	element  bool // whether this is an unnamed object or a list item
	from, to int  // offsets into scanner.plain
	line     int

	// If drop is set, the node and its fields are discarded when the node is closed. Its
	// fields start at index firstField of scanner.fields.
	drop       bool
	firstField int
}

type field struct {
	name

	value     []byte
	token     *Token // set only if kind is compactToken
	separator byte   // the first byte between name and value
	node      int
	layer     layer
}

// A layer is a level of string nesting. It is either the top-level text of the entry or the
// decoded contents of one string.
type layer struct {
	node  int
	depth int // number of enclosing strings
}

// maxDepth limits how many levels of nested strings are decoded. Quotes that are nested
// more deeply are treated as punctuation.
const maxDepth = 8

const (
	jtiLen  = 22 // length of the token IDs that Signet generates
	uuidLen = 36
)

// maxParts limits the nodes and fields of a CSV row, which take many times the memory of their
// text. An entry cannot reach it, because entries are split at maxEntry bytes.
const maxParts = maxEntry

// isFull reports whether the scanner has stopped at maxParts. The root node does not count.
func (s *scanner) isFull() bool { return len(s.nodes)-1+len(s.fields) > maxParts }

func (s *scanner) reset() {
	s.nodes, s.fields, s.plain, s.line = append(s.nodes[:0], node{}), s.fields[:0], s.plain[:0], 0
}

func (s *scanner) scanEntry(entry []byte) {
	s.reset()
	word := bytes.TrimSpace(stripColors(entry))
	if n := len(word); (n == jtiLen || n == uuidLen) && spanLen(word, &base64URLChars) == n {
		s.fields = append(s.fields, field{name: name{kind: jtiField}, value: word})
		return
	}
	s.scan(entry, layer{})
}

func (s *scanner) scanRow(columns []name, row []string) {
	s.reset()
	for i, cell := range row {
		var column name
		if i < len(columns) {
			column = columns[i]
		}
		if column.kind == callerField {
			continue
		}
		if column.kind != otherField {
			s.fields = append(s.fields, field{name: column, value: unwrap([]byte(cell))})
		}
		s.scanNested([]byte(cell), node{}, layer{})
	}
	s.nodes[0].to = len(s.plain)
}

// scanNested scans text, which is the decoded contents of a string that appears in the
// outer layer. It adds n as the node for that string.
func (s *scanner) scanNested(text []byte, n node, outer layer) {
	s.plain = append(s.plain, '"')
	s.scan(text, layer{node: s.open(n), depth: outer.depth + 1})
	s.plain = append(s.plain, '"')
}

func (s *scanner) open(n node) int {
	n.from, n.line, n.firstField = len(s.plain), s.line, len(s.fields)
	s.nodes = append(s.nodes, n)
	return len(s.nodes) - 1
}

// A cursor holds the scanner's state within one layer.
type cursor struct {
	lexer

	layer layer
	node  int  // innermost open node
	last  byte // last byte that is not whitespace
	// dropAt is the offset of an upcoming string or bracketed group that must be discarded
	// because the API's caller controls it.
	dropAt int
}

func (s *scanner) scan(text []byte, current layer) {
	c := cursor{lexer: lexer{text: normalize(text)}, layer: current, node: current.node, last: ',', dropAt: -1}
	if current.depth >= maxDepth {
		c.strayUntil = [len(quotes)]int{len(c.text), len(c.text)}
	}

	for c.more() && !s.isFull() {
		start := c.pos
		kind, raw := c.next()
		switch kind {
		case wordItem:
			s.scanWord(&c, raw, start)
		case stringItem:
			s.scanString(&c, raw, start)
		case punctItem:
			s.scanPunct(&c, raw[0], start)
		case urlItem, escapeItem:
			s.plain = append(s.plain, ' ')
		}

		if current.depth == 0 {
			s.line += bytes.Count(raw, newline)
		}
		if !oneOf(raw[0], spaces) {
			c.last = raw[len(raw)-1]
		}
	}

	// Keep the contents of unclosed brackets. If they were dropped, the API's caller could
	// hide the rest of the entry by sending an opening bracket.
	for ; c.node != current.node; c.node = s.nodes[c.node].parent {
		s.nodes[c.node].to = len(s.plain)
	}
	s.nodes[current.node].to = len(s.plain)
}

func (s *scanner) scanPunct(c *cursor, b byte, start int) {
	if oneOf(b, openers) {
		element := (b == '{' && oneOf(c.last, ",[}")) || s.nodes[c.node].opener == '['
		c.node = s.open(node{parent: c.node, opener: b, element: element, drop: start == c.dropAt})
	}
	s.plain = append(s.plain, b)
	if i := strings.IndexByte(closers, b); i >= 0 && s.nodes[c.node].opener == openers[i] {
		closedNode, n := c.node, &s.nodes[c.node]
		n.to, c.node = len(s.plain), n.parent
		if n.drop {
			s.nodes, s.fields, s.plain = s.nodes[:closedNode], s.fields[:n.firstField], s.plain[:n.from]
		}
	}
}

func (s *scanner) scanWord(c *cursor, word []byte, start int) {
	if decoded := percentDecode(word); len(decoded) < len(word) && c.layer.depth < maxDepth {
		s.scanNested(decoded, node{parent: c.node}, c.layer)
		return
	}
	s.plain = append(s.plain, word...)
	inURL := start > 0 && oneOf(c.text[start-1], "&/")
	if !inURL && s.scanName(c, word, false) {
		return
	}
	s.findTokens(word, c.node)
	for part := range bytes.SplitSeq(word, []byte{'.'}) {
		if s.ownKIDs[string(part)] {
			s.fields = append(s.fields, field{name: name{kind: ownKID}, value: part, node: c.node})
		}
	}
}

// combinedFormat matches the text between the request line and the User-Agent in the
// Combined Log Format used by Apache and nginx.
var combinedFormat = regexp.MustCompile(`^ \d{3} (?:\d+|-) "(?:-|[\w-]+://[^" ]*)?" "`)

func (s *scanner) scanString(c *cursor, quoted []byte, start int) {
	if start == c.dropAt {
		return
	}

	text := unquote(quoted)
	if bytes.Contains(text, []byte(" HTTP/")) {
		if match := combinedFormat.Find(c.text[c.pos:]); match != nil {
			c.dropAt = c.pos + len(match) - 1
		}
	}

	if spanLen(text, &wordChars) == len(text) && s.scanName(c, text, true) {
		s.plain = append(s.plain, quoted...)
		return
	}
	s.scanNested(text, node{parent: c.node, element: s.nodes[c.node].opener == '['}, c.layer)
	if spanLen(text, &wordChars) < len(text) {
		s.scanName(c, text, true) // a name of several words, such as "User Agent"
	}
}

// scanName reports whether the item that was just read is the name of a relevant field. If
// the API's caller controls that field, scanName arranges to skip its value. Any other
// relevant field is recorded.
func (s *scanner) scanName(c *cursor, text []byte, quoted bool) bool {
	rest := c.text[c.pos:]
	n := separatorLen(rest)
	if n == 0 {
		return false
	}
	fieldName := classify(text)
	switch fieldName.kind { //nolint:exhaustive // classify never returns ownKID or compactToken
	case otherField:
		return false
	case callerField:
		c.dropValue(n, quoted)
	default:
		s.fields = append(s.fields, field{name: fieldName, value: valueAt(rest[n:]), separator: rest[0], node: c.node, layer: c.layer})
	}
	return true
}

// dropValue arranges to skip the value that follows a separator of length n.
func (c *cursor) dropValue(n int, quotedName bool) {
	at := c.pos + n
	if at == len(c.text) {
		return
	}

	opening := at + wrapperLen(c.text[at:])
	switch {
	case oneOf(c.text[at], quotes):
		c.dropAt = at
	case c.text[at-1] == ' ' && !quotedName:
		// Do not skip anything. In "query: jti=x", "query" could be the name of the logger
		// or a field with an empty value.
	case oneOf(c.text[opening], openers):
		c.dropAt = opening
	case !quotedName:
		c.pos = at
		c.pos += c.unquotedLen()
	}
}
