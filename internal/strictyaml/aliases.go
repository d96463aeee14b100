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
func followAliases(root ast.Node) (resolved ast.Node, ok bool) {
	r := aliasResolver{anchors: map[string]anchorTarget{}}
	resolved, _ = r.follow(root)
	return resolved, r.expandedBytes <= MaxSize
}

type aliasResolver struct {
	anchors       map[string]anchorTarget // by name; the latest definition wins
	expandedBytes int                     // total size of all expansions
}

// An anchorTarget is a list or string that has an anchor.
type anchorTarget struct {
	node ast.Node
	size int // expanded size in bytes
}

func (r *aliasResolver) follow(n ast.Node) (resolved ast.Node, size int) {
	switch node := n.(type) {
	case *ast.MappingNode:
		for _, entry := range node.Values {
			var valueSize int
			entry.Value, valueSize = r.follow(entry.Value)
			size += len(entry.Key.GetToken().Value) + valueSize + valueOverhead
		}
	case *ast.SequenceNode:
		for i, item := range node.Values {
			var itemSize int
			node.Values[i], itemSize = r.follow(item)
			size += itemSize
		}
	case *ast.AnchorNode:
		return r.followAnchor(node)
	case *ast.AliasNode:
		target, found := r.anchors[node.Value.GetToken().Value]
		if !found || r.expandedBytes > MaxSize {
			return n, valueOverhead
		}
		r.expandedBytes += target.size
		return target.node, target.size
	case *ast.StringNode:
		size = len(node.Value)
	case *ast.LiteralNode:
		size = len(node.Value.Value)
	}
	return n, size + valueOverhead
}

func (r *aliasResolver) followAnchor(n *ast.AnchorNode) (value ast.Node, size int) {
	name := n.Name.GetToken().Value
	delete(r.anchors, name) // prevents recursive aliases
	value, size = r.follow(n.Value)
	switch value.(type) {
	case *ast.SequenceNode, *ast.StringNode, *ast.LiteralNode:
		r.anchors[name] = anchorTarget{node: value, size: size}
	}
	return value, size
}
