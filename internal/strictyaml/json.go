package strictyaml

import "encoding/json"

// JSON encodes the mapping as a JSON object. It accepts any keys and preserves nulls. A value
// that JSON would not have as it is written, such as 1.10 or 0123, is a violation. The result is
// valid JSON even then.
func (m *Map) JSON() string {
	for _, e := range m.entries {
		m.value(e.key.text)
	}
	text, _ := json.Marshal(m.jsonObject()) // cannot fail: jsonValue returns only JSON's types
	return string(text)
}

func (m *Map) jsonObject() map[string]any {
	object := make(map[string]any, len(m.entries))
	for _, e := range m.entries {
		object[e.key.text] = m.doc.jsonValue(m.At(e.key.text), e.value)
	}
	return object
}

// jsonValue converts n for [json.Marshal]. It does not use the YAML library's decoder, which
// silently rewrites numbers and dates.
func (d *Document) jsonValue(at Position, n *node) any {
	const remedy = "use only strings, finite numbers, booleans, lists and mappings"
	switch n.kind {
	case mappingKind:
		return d.nestedMap(at, n).jsonObject()
	case listKind:
		list := []any{}
		for _, e := range elementsOf(at, n) {
			list = append(list, d.jsonValue(e.at, e.node))
		}
		return list
	case stringKind:
		d.checkUnquoted(at, n)
		return n.text
	case timeKind:
		return n.text
	case boolKind:
		return n.isTrue()
	case integerKind, floatKind:
		return d.jsonNumber(at, n.text)
	case nullKind:
		return nil
	case omittedKind:
		d.Reject(at, "has no value", "set a value; if this is the end of a string with a comma, quote the string")
	case tagKind:
		d.Reject(at, "expected a value, got a tag", remedy)
	case nonFiniteKind, aliasKind, unsupportedKind:
		d.Reject(at, "cannot be represented as JSON", remedy)
	}
	return "" // null would make callers report the value a second time
}

// jsonNumber rejects a number unless it is written as it is read. Keeping the digits of 1.10
// would not help, because an API's JSON parser also reads them as 1.1.
func (d *Document) jsonNumber(at Position, written string) json.Number {
	_, read := readNumber(written)
	if written != read {
		d.Reject(at, "YAML reads "+written+" as "+read, "quote the value, or write "+read+" if you mean that number")
	}
	return json.Number(read)
}

// nestedMap returns a mapping inside a JSON value. A key such as 200 counts as the text that is
// written, because JSON has no other keys than strings.
func (d *Document) nestedMap(at Position, n *node) *Map {
	m := &Map{doc: d, at: at, node: n}
	for key, value := range n.pairs {
		if key.isNumberOrBool() {
			key = &node{kind: stringKind, line: key.line, text: key.text}
		}
		m.add(key, value)
	}
	return m
}
