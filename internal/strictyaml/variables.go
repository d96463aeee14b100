package strictyaml

import (
	"regexp"

	"github.com/goccy/go-yaml/ast"
)

// A Resolver returns the value to substitute for the {env: name} reference at the given
// position.
type Resolver func(at Position, name string) string

// ResolveEnv replaces each {env: NAME} reference under key with the string that the
// resolver returns. A reference can be the key's whole value or, if the value is a list,
// one of its items. Any other value is left unchanged, so an invalid value is still
// rejected when the key is read. ResolveEnv returns the strings under key that are literals
// rather than references.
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

	// Copy the list, because a YAML alias may share it with a key that does not allow
	// variables.
	clone := *list
	clone.Values = nil
	for _, e := range m.list(key) {
		clone.Values = append(clone.Values, replace(e.at, e.node))
	}
	m.entries[key].Value = &clone
	return literals
}

func isEnvReference(n ast.Node) bool { return hasKey(n, "env") }

// shellVariable matches ${NAME}, and forms with a modifier such as ${NAME:-default}.
var shellVariable = regexp.MustCompile(`\$\{([A-Za-z_]\w*)[^}]*\}`)

// CheckUnexpanded looks for a ${NAME} reference in text. It returns the first such
// variable's name and a description of the problem, or two empty strings if there is no
// reference.
func CheckUnexpanded(text string) (name, problem string) {
	match := shellVariable.FindStringSubmatch(text)
	if match == nil {
		return "", ""
	}
	return match[1], "contains ${" + match[1] + "}, but Signet does not expand variables inside strings"
}
