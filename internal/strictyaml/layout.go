package strictyaml

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// A Layout is a [Document] that knows where its values are in the text, so that a tool can
// edit one value and keep every other byte.
type Layout struct {
	*Document

	Text     string
	Comments []Span

	located bool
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

// ParseLayout is like [Parse], but also locates the values. The text must not be UTF-16.
func (c Cache) ParseLayout(text string) *Layout {
	t := c.tree([]byte(text))
	l := &Layout{Document: t.document(), Text: text}
	if t.root == nil {
		return l
	}

	if t.locator == nil {
		t.locator = locate(text, t.root)
	}
	l.Comments, l.located = t.locator.comments, !t.locator.lost
	return l
}

// LineStart returns the offset of the line that contains the offset at.
func (l *Layout) LineStart(at int) int { return strings.LastIndexByte(l.Text[:at], '\n') + 1 }

// LineEnd returns the offset of the first line ending from at onward, or the length of the text.
func (l *Layout) LineEnd(at int) int { return lineEnd(l.Text, at) }

// Setting locates a key of m. It reports false if the key is absent or cannot be located, or if m
// is an alias, whose keys are written elsewhere.
func (l *Layout) Setting(m *Map, key string) (Setting, bool) {
	e, ok := m.find(key)
	if !ok || !l.located || m.node.form == yaml.AliasNode {
		return Setting{}, false
	}
	return Setting{Key: e.key.span, ColonEnd: e.value.markEnd, Value: e.value.span, InBraces: m.node.isFlow()}, true
}

// List locates the list under a key of m. It reports false if the value is not a list, is an
// alias for one, or cannot be located.
func (l *Layout) List(m *Map, key string) (List, bool) {
	e, _ := m.find(key)
	setting, ok := l.Setting(m, key)
	if !ok || e.value.kind != listKind || e.value.form == yaml.AliasNode {
		return List{}, false
	}

	list := List{Setting: setting, InBrackets: e.value.isFlow()}
	for _, e := range m.list(key) {
		item := ListItem{Span: e.node.span, Dash: -1, Comma: -1}
		if !list.InBrackets {
			item.Dash = e.node.markEnd - 1
		} else if next := nextToken(l.Text, item.End); strings.HasPrefix(l.Text[next:], ",") {
			item.Comma = next
		}
		if e.node.kind == mappingKind {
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
