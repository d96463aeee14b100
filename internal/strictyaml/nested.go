package strictyaml

import (
	"iter"
	"maps"
	"slices"
)

// NestedStrings walks a tree of mappings with arbitrary keys, and yields the key path and
// value of each string. An empty nested mapping or a non-string value, including null, is
// recorded as a violation and yielded as "".
func (m *Map) NestedStrings() iter.Seq2[[]string, string] {
	return func(yield func([]string, string) bool) { m.walkStrings(nil, yield) }
}

func (m *Map) walkStrings(parent []string, yield func([]string, string) bool) bool {
	for _, key := range slices.Sorted(maps.Keys(m.entries)) {
		path := append(slices.Clip(parent), key)
		var more bool
		switch {
		case !m.IsMap(key):
			text, _ := m.doc.stringValue(m.At(key), m.entries[key].Value)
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
