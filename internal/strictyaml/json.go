package strictyaml

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/goccy/go-yaml/ast"
)

// JSON encodes the mapping as a JSON object. It accepts any keys and preserves nulls. A value
// that JSON would not have as it is written, such as 1.10 or 0123, is a violation. The result is
// valid JSON even then.
func (m *Map) JSON() string {
	for key := range m.entries {
		m.value(key)
	}
	text, _ := json.Marshal(m.jsonObject()) // cannot fail: jsonValue returns only JSON's types
	return string(text)
}

func (m *Map) jsonObject() map[string]any {
	object := make(map[string]any, len(m.entries))
	for key, e := range m.entries {
		object[key] = m.doc.jsonValue(m.At(key), e.Value)
	}
	return object
}

// jsonValue converts n for [json.Marshal]. It does not use the YAML library's decoder, which
// silently drops duplicate keys and rewrites numbers, even in keys and after !!str.
func (d *Document) jsonValue(at Position, n ast.Node) any {
	const remedy = "use only strings, finite numbers, booleans, lists and mappings"
	if text := taggedTime(n); text != nil {
		return text.Value
	}

	switch node := n.(type) {
	case *ast.MappingNode:
		return d.nestedMap(at, node).jsonObject()
	case *ast.SequenceNode:
		list := []any{}
		for _, e := range elementsOf(at, node) {
			list = append(list, d.jsonValue(e.at, e.node))
		}
		return list
	case *ast.StringNode:
		d.checkUnquoted(at, node)
		return node.Value
	case *ast.LiteralNode:
		return node.Value.Value
	case *ast.BoolNode:
		return node.Value
	case *ast.IntegerNode:
		return d.jsonNumber(at, node.Token.Value, fmt.Sprint(node.Value))
	case *ast.FloatNode:
		return d.jsonNumber(at, node.Token.Value, strconv.FormatFloat(node.Value, 'f', -1, 64))
	case *ast.NullNode:
		if isNull(node) {
			return nil
		}
		d.Reject(at, "has no value", "set a value; if this is the end of a string with a comma, quote the string")
	case *ast.TagNode:
		d.Reject(at, "expected a value, got a tag", remedy)
	default:
		d.Reject(at, "cannot be represented as JSON", remedy)
	}
	return "" // null would make callers report the value a second time
}

// jsonNumber rejects a number unless it is written as it is read. Keeping the digits of 1.10
// would not help, because an API's JSON parser also reads them as 1.1.
func (d *Document) jsonNumber(at Position, written, read string) json.Number {
	if written != read {
		d.Reject(at, "YAML reads "+written+" as "+read, "quote the value, or write "+read+" if you mean that number")
	}
	return json.Number(read)
}

// nestedMap returns a mapping inside a JSON value. A key such as 200 counts as the text that is
// written, because JSON has no other keys than strings.
func (d *Document) nestedMap(at Position, n *ast.MappingNode) *Map {
	m := &Map{doc: d, at: at, node: n, entries: map[string]*ast.MappingValueNode{}}
	for _, v := range n.Values {
		entry := *v
		if isNumberOrBool(v.Key) {
			entry.Key = ast.String(v.Key.GetToken())
		}
		m.add(&entry)
	}
	return m
}
