package apilog

import (
	"bytes"
	"slices"
	"time"
)

// A record is the part of a log entry that describes one request. Usually it is the whole
// entry. However, a log store may export many requests as one list, so if several elements
// of a list contain tokens, each of those elements is a separate record.
type record struct {
	text   []byte
	line   int // relative to the entry's first line
	fields [compactToken + 1][]*field

	loggedAt *time.Time // computed on first use
}

// records splits the entry into records and assigns each field to the record that contains
// it.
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
		if i == 0 || (n.element && counts[i] > 0 && counts[i] < counts[n.parent]) {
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

// tokens returns the record's tokens. Those that were logged in full come first, followed
// by those that are known only from a jti field.
func (r *record) tokens(ownKIDs map[string]bool) (tokens []*Token) {
	completeJTIs := map[string]bool{}
	for _, f := range r.fields[compactToken] {
		tokens = append(tokens, f.token)
		completeJTIs[string(f.token.JTI)] = true
	}
	jtis := preferUnqualified(r.fields[jtiField])
	kids, issuers := r.kidsFor(jtis, ownKIDs), r.issuersFor(jtis)
	for i, jti := range jtis {
		token := &Token{JTI: orNil(jti.value), KID: orNil(kids[i]), Issuer: orNil(issuers[i])}
		if !completeJTIs[string(token.JTI)] && (token.JTI != nil || token.KID != nil) { // a forger may omit the jti
			tokens = append(tokens, token)
		}
	}
	return tokens
}

// preferUnqualified drops fields with qualified names, such as dpop_jti, if there is also a
// field with an unqualified name, such as jti.
func preferUnqualified(fields []*field) []*field {
	if plain := slices.DeleteFunc(slices.Clone(fields), (*field).qualified); len(plain) > 0 {
		return plain
	}
	return fields
}

// kidsFor returns the kid for each jti field, or nil where the kid is unknown. Fields named
// kid are paired with the jti fields in order.
//
// A token with a foreign kid (one that is not Signet's) is exempt from the audit.
// Therefore, if one of Signet's key IDs appears anywhere else in the record, that ID
// replaces any kid that is foreign or missing.
func (r *record) kidsFor(jtis []*field, ownKIDs map[string]bool) [][]byte {
	kids, unpaired := make([][]byte, len(jtis)), len(r.fields[ownKID])
	if kidFields := preferUnqualified(r.fields[kidField]); len(kidFields) == len(jtis) {
		for i, kid := range kidFields {
			if kid.layer != jtis[i].layer && kid.layer.depth >= jtis[i].layer.depth {
				continue // the kid is inside an unrelated string, which the API's caller may control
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

// issuersFor returns the iss value for each jti field. The value is nil unless the object
// that contains the jti field has exactly one jti and one iss. In flattened JSON, the
// prefix of a field's name identifies the object that contains the field.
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
