package tokenlist

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"signet/auditor/logscan"
)

// A Group summarizes the tokens that share a name, such as their client's.
type Group struct {
	logscan.Span // from the first token to the last

	Name   string
	Tokens int
}

// Groups counts tokens by name. It keeps nothing of a single token, because there may be millions.
type Groups map[string]*Group

// Add counts t under the given name, unless it was [Undelivered].
func (all Groups) Add(name string, t *Token) {
	if t.Outcome == Undelivered {
		return
	}
	if all[name] == nil {
		all[name] = &Group{Name: name}
	}
	all[name].Tokens++
	all[name].Widen(t.Record.Time.UTC())
}

// Sorted returns the groups, starting with the largest.
func (all Groups) Sorted() []*Group {
	return slices.SortedFunc(maps.Values(all), func(a, b *Group) int {
		return cmp.Or(cmp.Compare(b.Tokens, a.Tokens), strings.Compare(a.Name, b.Name))
	})
}
