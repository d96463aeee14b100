package strictyaml

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// A Layout is a [Document] that knows where its values are in the text, so that a tool can
// edit one value and keep every other byte.
type Layout struct {
	*Document

	Text     string
	Comments []Span

	spans map[*token.Token]Span
}

// A Span is a range of byte offsets in [Layout.Text].
type Span struct{ Start, End int }

// A Setting locates a key and its value.
type Setting struct {
	Key      Span
	ColonEnd int
	Value    Span // as written, including any anchor
	InBraces bool
}

// A List locates a list and its items.
type List struct {
	Setting

	InBrackets bool
	Items      []ListItem
}

// A ListItem locates a list item as it is written, including any anchor.
type ListItem struct {
	Span

	Dash  int  // the offset of the item's dash, or -1 in brackets
	Comma int  // the offset of the comma that follows the item, or -1
	Map   *Map // nil unless the item is a mapping
}

// ParseLayout is like [Parse], but also locates the values. It searches the text for each
// token in turn, because the lexer's offsets and columns are not exact. The text must not
// be UTF-16.
func ParseLayout(text string) *Layout {
	l := &Layout{Document: Parse([]byte(text)), Text: text, spans: map[*token.Token]Span{}}
	t := firstToken(l.root.node)
	for t != nil && t.Prev != nil {
		t = t.Prev
	}

	end := len(text) - len(strings.TrimPrefix(text, "\ufeff"))
	for ; t != nil; t = t.Next {
		if t.Type == token.CommentType {
			continue
		}
		span, ok := l.locate(t, end)
		if !ok {
			return l // the earlier values can still be edited
		}
		l.spans[t], end = span, span.End
	}

	for at := l.skipSpace(end); strings.HasPrefix(text[at:], "#"); {
		at = l.skipSpace(l.addComment(at))
	}
	return l
}

// locate finds t, which must be the first token at or after the offset from.
func (l *Layout) locate(t *token.Token, from int) (Span, bool) {
	if t.Type == token.ImplicitNullType || strings.Trim(t.Origin, space) == "" {
		return Span{from, from}, true
	}
	for at := l.skipSpace(from); at < len(l.Text); at = l.skipSpace(l.addComment(at)) {
		// Try the token first, because a block scalar can start with #.
		if end, ok := l.match(t, at); ok {
			return Span{at, end}, true
		}
		if l.Text[at] != '#' {
			break
		}
	}
	return Span{}, false
}

// match reports whether t starts at the offset at, and where it ends.
func (l *Layout) match(t *token.Token, at int) (end int, ok bool) {
	if t.Type == token.DoubleQuoteType { // the lexer drops the digits of escapes
		for end = at + 1; end < len(l.Text) && l.Text[end] != '"'; end++ {
			if l.Text[end] == '\\' {
				end++
			}
		}
		return end + 1, l.Text[at] == '"' && end < len(l.Text)
	}
	if t.Type == token.LiteralType || t.Type == token.FoldedType { // Origin may include a comment
		return at + len(t.Value), strings.HasPrefix(l.Text[at:], t.Value)
	}

	end = at
	for _, b := range []byte(t.Origin) {
		if strings.IndexByte(space, b) >= 0 {
			continue
		}
		if end = l.skipSpace(end); end == len(l.Text) || l.Text[end] != b {
			return 0, false
		}
		end++
	}
	return end, true
}

const space = " \t\r\n"

func (l *Layout) skipSpace(at int) int {
	return len(l.Text) - len(strings.TrimLeft(l.Text[at:], space))
}

func (l *Layout) addComment(start int) (end int) {
	end = l.LineEnd(start)
	l.Comments = append(l.Comments, Span{start, end})
	return end
}

// next returns the offset of the first character from at onward that is neither whitespace nor
// part of a comment.
func (l *Layout) next(at int) int {
	for at = l.skipSpace(at); strings.HasPrefix(l.Text[at:], "#"); {
		at = l.skipSpace(l.LineEnd(at))
	}
	return at
}

// LineStart returns the offset of the line that contains the offset at.
func (l *Layout) LineStart(at int) int { return strings.LastIndexByte(l.Text[:at], '\n') + 1 }

// LineEnd returns the offset of the first line ending from at onward, or the length of the text.
func (l *Layout) LineEnd(at int) int {
	if n := strings.IndexAny(l.Text[at:], "\r\n"); n >= 0 {
		return at + n
	}
	return len(l.Text)
}

// valueAfter locates the value n, which follows mark: a colon, dash, bracket or comma. An
// omitted value has an empty span.
func (l *Layout) valueAfter(mark *token.Token, n *ast.Node) (Span, bool) {
	last, ok := l.spans[l.lastWritten(mark, n)]
	return Span{min(l.next(l.spans[mark].End), last.End), last.End}, ok
}

// lastWritten is like [Document.lastToken], but returns the preceding mark for an omitted value.
func (l *Layout) lastWritten(mark *token.Token, n *ast.Node) *token.Token {
	switch n := l.asWritten(n).(type) {
	case *ast.MappingNode:
		if last := len(n.Values) - 1; last >= 0 && !n.IsFlowStyle {
			return l.lastWritten(n.Values[last].Start, &n.Values[last].Value)
		}
	case *ast.SequenceNode:
		if last := len(n.Values) - 1; last >= 0 && !n.IsFlowStyle {
			return l.lastWritten(n.Entries[last].Start, &n.Values[last])
		}
	}
	if t := l.lastToken(l.asWritten(n)); t != nil && t.Type != token.ImplicitNullType {
		return t
	}
	return mark
}

// Setting locates a key of m. It reports false if the key is absent or cannot be located.
func (l *Layout) Setting(m *Map, key string) (Setting, bool) {
	e, ok := m.entries[key]
	if !ok {
		return Setting{}, false
	}
	value, ok := l.valueAfter(e.Start, &e.Value)
	mapping, _ := m.node.(*ast.MappingNode) // m has entries
	return Setting{Key: l.spans[e.Key.GetToken()], ColonEnd: l.spans[e.Start].End, Value: value, InBraces: mapping.IsFlowStyle}, ok
}

// List locates the list under a key of m. It reports false if the value is not a list, is an
// alias for one, or cannot be located.
func (l *Layout) List(m *Map, key string) (List, bool) {
	setting, ok := l.Setting(m, key)
	if !ok {
		return List{}, false
	}
	seq, ok := l.asWritten(&m.entries[key].Value).(*ast.SequenceNode)
	if !ok {
		return List{}, false
	}

	list := List{Setting: setting, InBrackets: seq.IsFlowStyle}
	for i, e := range m.list(key) {
		mark := seq.Start
		if i > 0 {
			mark = seq.Entries[i].Start // a dash or comma
		}
		span, ok := l.valueAfter(mark, &seq.Values[i])
		if !ok {
			return List{}, false
		}

		item := ListItem{Span: span, Dash: -1, Comma: -1}
		if !list.InBrackets {
			item.Dash = l.spans[mark].Start
		} else if next := l.next(span.End); strings.HasPrefix(l.Text[next:], ",") {
			item.Comma = next
		}
		if _, ok := e.node.(*ast.MappingNode); ok {
			item.Map = l.newMap(e.at, e.node)
		}
		list.Items = append(list.Items, item)
	}
	return list, true
}

// CommentsIn returns the comments that start within span.
func (l *Layout) CommentsIn(span Span) []Span {
	return slices.DeleteFunc(slices.Clone(l.Comments), func(c Span) bool { return c.Start < span.Start || c.Start >= span.End })
}

func (d *Document) lastToken(n ast.Node) *token.Token {
	switch n := n.(type) {
	case nil:
		return nil
	case *ast.MappingNode:
		if n.IsFlowStyle || len(n.Values) == 0 {
			return n.End
		}
		return d.lastToken(d.asWritten(&n.Values[len(n.Values)-1].Value))
	case *ast.SequenceNode:
		if n.IsFlowStyle || len(n.Values) == 0 {
			return n.End
		}
		return d.lastToken(d.asWritten(&n.Values[len(n.Values)-1]))
	case *ast.LiteralNode:
		return d.lastToken(n.Value)
	case *ast.AliasNode:
		return d.lastToken(n.Value)
	case *ast.TagNode:
		return d.lastToken(n.Value)
	}
	return n.GetToken()
}
