package strictyaml

import "github.com/goccy/go-yaml/ast"

// Programs such as PyYAML write a list once with an anchor (&id001), and as an alias (*id001) wherever it
// occurs again (YAML 1.2.2 section 3.2.2.2). followAliases puts lists and texts in place of their aliases, so that
// the rest of this package never sees either.

// valueOverhead is how many bytes a value in a list takes beside its text: "  - " and a line break.
const valueOverhead = 5

// followAliases removes the anchors from a file's syntax tree, and replaces each alias by the list or the text
// for which it stands. An alias stays in the tree if it stands for anything else, or for nothing: then it is a
// violation of the one field that has it.
//
// ok is false if the aliases stand for more than [MaxSize] bytes. A few lines of aliases for lists of aliases
// could otherwise fill the memory.
func followAliases(root ast.Node) (resolved ast.Node, ok bool) {
	f := follower{anchors: map[string]anchored{}}
	resolved, _ = f.follow(root)
	return resolved, f.copied <= MaxSize
}

type follower struct {
	anchors map[string]anchored // by name; the last anchor of a name counts
	copied  int                 // the size of everything for which aliases stand
}

// anchored is a list or a text with an anchor.
type anchored struct {
	node ast.Node
	size int // in bytes, if it were written without aliases
}

func (f *follower) follow(n ast.Node) (resolved ast.Node, size int) {
	switch node := n.(type) {
	case *ast.MappingNode:
		for _, entry := range node.Values {
			var valueSize int
			entry.Value, valueSize = f.follow(entry.Value)
			size += len(entry.Key.GetToken().Value) + valueSize + valueOverhead
		}
	case *ast.SequenceNode:
		for i, item := range node.Values {
			var itemSize int
			node.Values[i], itemSize = f.follow(item)
			size += itemSize
		}
	case *ast.AnchorNode:
		return f.followAnchor(node)
	case *ast.AliasNode:
		target, isKnown := f.anchors[node.Value.GetToken().Value]
		if !isKnown || f.copied > MaxSize {
			return n, valueOverhead
		}
		f.copied += target.size
		return target.node, target.size
	case *ast.StringNode:
		size = len(node.Value)
	case *ast.LiteralNode:
		size = len(node.Value.Value)
	}
	return n, size + valueOverhead
}

func (f *follower) followAnchor(n *ast.AnchorNode) (value ast.Node, size int) {
	name := n.Name.GetToken().Value
	delete(f.anchors, name) // an alias within its own anchor would have no end
	value, size = f.follow(n.Value)
	switch value.(type) {
	case *ast.SequenceNode, *ast.StringNode, *ast.LiteralNode:
		f.anchors[name] = anchored{node: value, size: size}
	}
	return value, size
}
