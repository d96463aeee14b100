package strictyaml

import (
	"cmp"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"
)

// A builder converts the library's nodes, and replaces each alias with the mapping, list or string
// that it refers to (YAML 1.2.2 section 3.2.2.2). Aliases are supported because tools such as PyYAML
// emit them for repeated values. Any other alias is reported as a violation when its field is read.
type builder struct {
	anchors       map[string]anchor // by name; the latest definition wins
	expandedBytes int               // total size of all expansions
	err           *syntaxError      // the first one
}

// An anchor is a value that an alias may stand for.
type anchor struct {
	node node
	size extent
}

// An extent is the size of a value with its aliases expanded.
type extent struct {
	bytes int
	depth int // levels of lists and mappings around the deepest item
}

// valueOverhead is the number of bytes added to each value's size. It accounts for a list
// item's indentation, dash, space and newline.
const valueOverhead = 5

func (b *builder) fail(line int, problem, remedy string) {
	if b.err == nil {
		b.err = &syntaxError{line: line, problem: problem, remedy: remedy}
	}
}

// build converts y, which it takes apart, and returns the expanded size of the result.
func (b *builder) build(y *yaml.Node) (n node, size extent) {
	if y.Kind == yaml.AliasNode {
		return b.resolve(y)
	}

	n = node{form: y.Kind, style: y.Style, line: y.Line, text: y.Value, items: make([]node, len(y.Content))}
	size.bytes = len(n.text) + valueOverhead
	delete(b.anchors, y.Anchor) // prevents recursive aliases
	for i, child := range y.Content {
		item, itemSize := b.build(child)
		y.Content[i] = nil // so that the two trees are never both in memory
		n.items[i] = item
		size.bytes += itemSize.bytes
		size.depth = max(size.depth, itemSize.depth+1)
	}
	if size.depth > maxNesting {
		b.fail(n.line, errTooDeep.Error(), "use fewer levels, counting those that an alias stands for")
	}

	switch {
	case y.Kind == yaml.MappingNode:
		n.kind = mappingKind
		b.finishMapping(&n)
	case y.Kind == yaml.SequenceNode:
		n.kind = listKind
	case n.isPlain():
		n.kind = plainKind(n.text)
		if strings.Contains(n.text, "\t") {
			b.fail(n.line, "an unquoted key or value contains a tab", "delete the tab, or quote the string")
		}
	case n.isBlock(): // spaces at the very end cannot be seen, so they are not meant
		n.kind, n.text = stringKind, strings.TrimRight(n.text, " ")
	default:
		n.kind = stringKind
	}

	if y.Style&yaml.TaggedStyle != 0 || y.Tag == "!" {
		time := (y.Tag == "!" || y.Tag == "!!timestamp") && n.kind == stringKind && n.text != "" && !n.isBlock()
		n.properties++
		n.kind = tagKind
		if time {
			n.kind = timeKind
		}
	}
	if y.Anchor != "" {
		n.properties++
		if n.is(mappingKind, listKind, stringKind, timeKind) { // PyYAML uses an alias for a repeated time
			b.anchors[y.Anchor] = anchor{node: n, size: size}
		}
	}
	return n, size
}

func (b *builder) resolve(alias *yaml.Node) (n node, size extent) {
	target, found := b.anchors[alias.Value]
	if !found {
		target = anchor{node: node{kind: aliasKind, line: alias.Line, text: alias.Value}}
	}

	if b.expandedBytes += target.size.bytes; b.expandedBytes > MaxSize {
		b.fail(0, "aliases expand to more than 4 MiB", "use fewer aliases, or check the file path")
		return node{}, extent{}
	}
	target.node.form, target.node.properties = yaml.AliasNode, 0
	return target.node, target.size
}

// finishMapping checks the keys of n, and gives n the line of the first.
func (b *builder) finishMapping(n *node) {
	if len(n.items) > 0 {
		n.line = n.items[0].line
	}
	if len(n.items) > 2*maxKeys {
		b.fail(n.items[2*maxKeys].line, fmt.Sprintf("too many keys in one mapping (the limit is %d)", maxKeys), "check the indentation, or the file path")
	}

	for key, value := range n.pairs {
		if key.properties > 0 || key.form == yaml.AliasNode || (key.isPlain() && key.text == "<<") {
			key.kind = unsupportedKind
		}

		// YAML reads {name:x} as a key without a value, and {name:x: y} as the key name:x. Only
		// a URL is beyond doubt. The message omits the key, which may include a secret.
		colons := strings.Count(key.text, ":")
		url := value.kind != omittedKind && colons == strings.Count(key.text, ":/")
		if n.isFlow() && key.isPlain() && colons > 0 && !url {
			b.err = cmp.Or(b.err, invalidYAML(key.line, "a key contains a colon, or has no space after the colon", "write {key: value}, and quote a key that contains a colon"))
		}
	}
}
