package apilog

import (
	"bytes"
	"iter"
	"slices"
	"time"
)

// A record is the part of an entry that describes one request. That is the whole entry,
// unless the entry is a list with tokens in several elements, as log stores export it.
type record struct {
	text   []byte
	line   int // relative to the entry's first line
	fields [compactToken + 1][]*field

	loggedAt *time.Time // nil until requested
}

// tokens yields the tokens of the scanned entry.
func (s *scanner) tokens() iter.Seq[*Token] {
	return func(yield func(*Token) bool) {
		for _, r := range s.records() {
			for _, token := range r.tokens(s.ownKIDs) {
				if token.record = r; !yield(token) {
					return
				}
			}
		}
	}
}

// records distributes the entry's fields over its records.
func (s *scanner) records() []*record {
	if len(s.fields) == 0 {
		return nil
	}
	counts := make([]int, len(s.nodes)) // tokens per node, including its descendants
	for i := range s.fields {
		if f := &s.fields[i]; f.kind == jtiField || f.kind == compactToken {
			counts[f.node]++
		}
	}
	for i := len(s.nodes) - 1; i > 0; i-- {
		counts[s.nodes[i].parent] += counts[i]
	}
	var all []*record
	byNode := make([]*record, len(s.nodes))
	for i, n := range s.nodes {
		byNode[i] = byNode[n.parent]
		if i == 0 || n.element && counts[i] > 0 && counts[i] < counts[n.parent] {
			byNode[i] = &record{text: s.plain[n.from:min(n.to, n.from+maxTimeSearch)], line: n.line}
			all = append(all, byNode[i])
		}
	}
	for i := range s.fields {
		f := &s.fields[i]
		byNode[f.node].fields[f.kind] = append(byNode[f.node].fields[f.kind], f)
	}
	return all
}

// tokens returns the record's complete tokens, followed by the tokens for which the record
// has only a jti field.
func (r *record) tokens(ownKIDs map[string]bool) (tokens []*Token) {
	complete := map[string]bool{}
	for _, f := range r.fields[compactToken] {
		tokens = append(tokens, f.token)
		complete[string(f.token.JTI)] = true
	}
	jtis := preferUnqualified(r.fields[jtiField])
	kids, issuers := r.kidsFor(jtis, ownKIDs), r.issuersFor(jtis)
	for i, jti := range jtis {
		token := &Token{JTI: orNil(jti.value), KID: orNil(kids[i]), Issuer: orNil(issuers[i])}
		if !complete[string(token.JTI)] && (token.JTI != nil || token.KID != nil) { // a forger may omit the jti
			tokens = append(tokens, token)
		}
	}
	return tokens
}

// preferUnqualified drops fields such as dpop_jti if there is a plain jti.
func preferUnqualified(fields []*field) []*field {
	if plain := slices.DeleteFunc(slices.Clone(fields), (*field).qualified); len(plain) > 0 {
		return plain
	}
	return fields
}

// kidsFor returns the kid for each jti field, or nil where it is unknown. Fields named kid
// are paired with the jti fields in order. If one of Signet's key IDs appears anywhere else in
// the record, it replaces any foreign or missing kid, because a foreign kid exempts a token
// from the audit.
func (r *record) kidsFor(jtis []*field, ownKIDs map[string]bool) [][]byte {
	kids, unpaired := make([][]byte, len(jtis)), len(r.fields[ownKID])
	if named := preferUnqualified(r.fields[kidField]); len(named) == len(jtis) {
		for i, kid := range named {
			if kid.layer != jtis[i].layer && kid.layer.depth >= jtis[i].layer.depth {
				continue // inside an unrelated string, which the caller may control
			}
			if kids[i] = kid.value; ownKIDs[string(kid.value)] {
				unpaired--
			}
		}
	}
	for i := range kids {
		if unpaired > 0 && !ownKIDs[string(kids[i])] {
			kids[i] = r.fields[ownKID][0].value
		}
	}
	return kids
}

// issuersFor returns the iss for each jti field. An element is nil unless the enclosing object
// has exactly one jti and one iss. In flattened JSON, the prefix of a field's name identifies
// the enclosing object.
func (r *record) issuersFor(jtis []*field) [][]byte {
	issuers := make([][]byte, len(jtis))
	if len(r.fields[issField]) == 0 {
		return issuers
	}
	type object struct {
		node      int
		prefix    string
		separator byte
	}
	objectOf := func(f *field) object { return object{f.node, string(bytes.ToLower(f.prefix)), f.separator} }
	values, jtiCounts := map[object][][]byte{}, map[object]int{}
	for _, f := range r.fields[issField] {
		values[objectOf(f)] = append(values[objectOf(f)], f.value)
	}
	for _, f := range jtis {
		jtiCounts[objectOf(f)]++
	}
	for i, f := range jtis {
		if o := objectOf(f); len(values[o]) == 1 && jtiCounts[o] == 1 {
			issuers[i] = values[o][0]
		}
	}
	return issuers
}

func orNil(value []byte) []byte {
	if isPlaceholder(value) {
		return nil
	}
	return value
}
