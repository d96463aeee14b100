package strictyaml

// A Cache holds the syntax tree of each text that it has parsed, for a command whose steps each
// read the same file. A nil Cache holds nothing. A Cache is not safe for concurrent use.
type Cache map[string]*tree

// Parse is like [Parse], but parses each text only once. Every call returns a new Document.
func (c Cache) Parse(data []byte) *Document { return c.tree(data).document() }

func (c Cache) tree(data []byte) *tree {
	t := c[string(data)]
	if t == nil {
		t = newTree(data)
		if c != nil {
			c[string(data)] = t
		}
	}
	return t
}
