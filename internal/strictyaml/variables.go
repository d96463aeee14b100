package strictyaml

import (
	"regexp"
	"slices"

	"github.com/goccy/go-yaml/ast"
)

// A Resolver returns the value to substitute for {env: name} at a position.
type Resolver func(at Position, name string) string

// ResolveEnv replaces each {env: NAME} under key, whether it is the value itself or a list
// item, with the string that the resolver returns. It returns the strings that were written
// literally under key. It leaves any other value unchanged, to be rejected when the key is read.
func (m *Map) ResolveEnv(key string, resolve Resolver) (literals []StringItem) {
	value, ok := m.value(key)
	if !ok {
		return nil
	}
	replace := func(at Position, n ast.Node) ast.Node {
		if text, ok := n.(*ast.StringNode); ok {
			literals = append(literals, StringItem{Value: text.Value, At: at})
		}
		if !isEnvReference(n) {
			return n
		}
		resolved := ast.String(firstToken(n))
		resolved.Value = resolve(at, m.doc.newMap(at, n).Required("env", "NAME"))
		return resolved
	}
	list, ok := value.(*ast.SequenceNode)
	if !ok {
		m.entries[key].Value = replace(m.At(key), value)
		return literals
	}
	clone := *list // an alias may share the list with a key that does not allow variables
	clone.Values = nil
	for _, e := range m.list(key) {
		clone.Values = append(clone.Values, replace(e.at, e.node))
	}
	m.entries[key].Value = &clone
	return literals
}

func isEnvReference(n ast.Node) bool {
	mapping, ok := n.(*ast.MappingNode)
	return ok && slices.ContainsFunc(mapping.Values, func(v *ast.MappingValueNode) bool {
		key, ok := v.Key.(*ast.StringNode)
		return ok && key.Value == "env"
	})
}

// shellVariable matches ${NAME}, and forms with a modifier such as ${NAME:-default}.
var shellVariable = regexp.MustCompile(`\$\{([A-Za-z_]\w*)[^}]*\}`)

// CheckUnexpanded returns the name of the first ${NAME} in text and a problem that describes
// it. Both are empty if there is none.
func CheckUnexpanded(text string) (name, problem string) {
	match := shellVariable.FindStringSubmatch(text)
	if match == nil {
		return "", ""
	}
	return match[1], "contains ${" + match[1] + "}, but Signet does not expand variables inside strings"
}
