package strictyaml

import (
	"iter"
	"maps"
	"slices"

	"github.com/goccy/go-yaml/ast"
)

// NestedStrings yields the strings in a tree of mappings with arbitrary keys, each with the
// keys that lead to it. An empty nested mapping and any other value, including null, are
// violations, and are yielded as "".
func (m *Map) NestedStrings() iter.Seq2[[]string, string] {
	return func(yield func([]string, string) bool) { m.walkStrings(nil, yield) }
}

func (m *Map) walkStrings(parent []string, yield func([]string, string) bool) bool {
	for _, key := range slices.Sorted(maps.Keys(m.entries)) {
		m.value(key) // mark the key as known
		path, node := append(slices.Clip(parent), key), m.entries[key].Value
		var more bool
		switch {
		case !m.nests(node):
			text, _ := m.doc.stringValue(m.At(key), node)
			more = yield(path, text)
		case len(m.Map(key).entries) == 0:
			m.Reject(key, "is an empty mapping", "add `key: value` under it, or remove the key")
			more = yield(path, "")
		default:
			more = m.Map(key).walkStrings(path, yield)
		}
		if !more {
			return false
		}
	}
	return true
}

// nests reports whether value was written as a mapping inside m. Between braces, that takes
// braces of its own, because the parser also reads an unquoted host:6379 as a mapping.
func (m *Map) nests(value ast.Node) bool {
	inner, ok := value.(*ast.MappingNode)
	outer, _ := m.node.(*ast.MappingNode)
	return ok && (inner.IsFlowStyle || !outer.IsFlowStyle)
}
