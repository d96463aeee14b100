package strictyaml

import "slices"

// NestedStrings walks a tree of mappings with arbitrary keys, and calls visit with the key path
// and value of each string. An empty nested mapping or a non-string value, including null, is
// recorded as a violation and visited as "".
func (m *Map) NestedStrings(visit func(path []string, value string)) { m.walkStrings(nil, visit) }

func (m *Map) walkStrings(parent []string, visit func(path []string, value string)) {
	for _, key := range slices.Sorted(slices.Values(m.Keys())) {
		path := append(slices.Clip(parent), key)
		switch {
		case !m.IsMap(key):
			e, _ := m.find(key)
			text, _ := m.stringAt(key, e.value)
			visit(path, text)
		case len(m.Map(key).entries) == 0:
			m.Reject(key, "is an empty mapping", "add `key: value` under it")
			visit(path, "")
		default:
			m.Map(key).walkStrings(path, visit)
		}
	}
}
