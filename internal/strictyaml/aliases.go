package strictyaml

import "github.com/goccy/go-yaml/ast"

// valueOverhead is the number of bytes added to each value's size. It accounts for a list
// item's indentation, dash, space and newline.
const valueOverhead = 5

// followAliases strips anchors and replaces each alias with the list or string it refers to
// (YAML 1.2.2 section 3.2.2.2). Aliases are supported because tools such as PyYAML emit
// them for repeated lists. An alias to any other kind of value is left in place, and is
// reported as a violation when its field is read.
//
// followAliases returns false if the aliases expand to more than [MaxSize] bytes, which
// happens quickly when they are nested.
func (d *Document) followAliases(root ast.Node) (resolved ast.Node, ok bool) {
	r := aliasResolver{anchors: map[string]anchorTarget{}, replaced: map[*ast.Node]*ast.AliasNode{}}
	r.follow(&root)
	d.aliases = r.replaced
	return root, r.expandedBytes <= MaxSize
}

type aliasResolver struct {
	anchors       map[string]anchorTarget      // by name; the latest definition wins
	replaced      map[*ast.Node]*ast.AliasNode // see Document.aliases
	expandedBytes int                          // total size of all expansions
}

// An anchorTarget is a list or string that has an anchor.
type anchorTarget struct {
	node ast.Node
	size int // expanded size in bytes
}

// follow resolves *n in place and returns its expanded size.
func (r *aliasResolver) follow(n *ast.Node) (size int) {
	switch node := (*n).(type) {
	case *ast.MappingNode:
		for _, entry := range node.Values {
			size += len(entry.Key.GetToken().Value) + r.follow(&entry.Value) + valueOverhead
		}
	case *ast.SequenceNode:
		for i := range node.Values {
			size += r.follow(&node.Values[i])
		}
	case *ast.AnchorNode:
		name := node.Name.GetToken().Value
		delete(r.anchors, name) // prevents recursive aliases
		*n = node.Value
		size = r.follow(n)

		switch (*n).(type) {
		case *ast.SequenceNode, *ast.StringNode, *ast.LiteralNode:
			r.anchors[name] = anchorTarget{node: *n, size: size}
		case *ast.TagNode:
			if text := taggedTime(*n); text != nil { // PyYAML uses an alias for a repeated time
				r.anchors[name] = anchorTarget{node: *n, size: size + len(text.Value)}
			}
		}
		return size
	case *ast.AliasNode:
		target, found := r.anchors[node.Value.GetToken().Value]
		if !found || r.expandedBytes > MaxSize {
			return valueOverhead
		}

		r.expandedBytes += target.size
		*n, r.replaced[n] = target.node, node
		return target.size
	case *ast.StringNode:
		size = len(node.Value)
	case *ast.LiteralNode:
		size = len(node.Value.Value)
	}
	return size + valueOverhead
}

// asWritten returns *n, or the alias that was there before [Document.followAliases].
func (d *Document) asWritten(n *ast.Node) ast.Node {
	if alias, ok := d.aliases[n]; ok {
		return alias
	}
	return *n
}
