package strictyaml

import (
	"regexp"
	"slices"
)

// A Resolver returns the value to substitute for the {env: name} reference at the given
// position.
type Resolver func(at Position, name string) string

// ResolveEnv replaces each {env: NAME} reference under key with the string that the
// resolver returns. A reference can be the key's whole value or, if the value is a list,
// one of its items. Any other value is left unchanged, so an invalid value is still
// rejected when the key is read. ResolveEnv returns the strings under key that are literals
// rather than references. The replacements are visible only through m.
func (m *Map) ResolveEnv(key string, resolve Resolver) (literals []StringItem) {
	value, ok := m.value(key)
	if !ok {
		return nil
	}

	// Change a copy, because a YAML alias may share the value with a key that does not allow
	// variables.
	shared := value
	value = new(*shared)
	value.items = slices.Clone(value.items)
	m.entries[slices.IndexFunc(m.entries, func(e entry) bool { return e.value == shared })].value = value

	replace := func(at Position, n *node) {
		if n.kind == stringKind && !n.isBlock() {
			literals = append(literals, StringItem{Value: n.text, At: at})
		}
		if isEnvReference(n) {
			text := resolve(at, m.doc.newMap(at, n).Required("env", "NAME"))
			*n = node{kind: stringKind, style: n.items[0].style, line: n.line, text: text}
		}
	}

	if value.kind != listKind {
		replace(m.At(key), value)
		return literals
	}

	for _, e := range m.list(key) {
		replace(e.at, e.node)
	}
	return literals
}

func isEnvReference(n *node) bool { return hasKey(n, "env") }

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
