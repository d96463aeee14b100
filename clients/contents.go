package clients

// This file has the contents of one clients file, and finds the entry to which each violation belongs, so that a
// mistake costs only that entry. If the file is no YAML, salvage.go first makes YAML of what can be read. What applies in
// place of an entry with a mistake is in previous.go.

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"sort"
	"strings"

	"signet/internal/finding"
	"signet/internal/strictyaml"
)

type fileContents struct {
	clients map[string]*Client // by id
	issuers map[string]Issuer  // by name
	keys    []string           // the paths of the key files that the entries name
	// refusedIssuers are the issuers whose entries do not apply, and have none from before in their place.
	refusedIssuers []Issuer

	clientItems map[string]*item // the entries of clients, by id
	issuerItems map[string]*item // the entries of issuers, by name
	items       []*item          // all entries with an id or a name, even a wrong one; sorted by line

	// isPartial means that the file may have more entries than these: a violation belongs to no entry, such as invalid
	// YAML, or it concerns an entry's id or name.
	isPartial bool
	unread    []string // the ids of clients whose entries, or parts of them, are those of an older version
	// hashes are all hashes of secrets in the text of the file, also outside of the entries; nil = it has no violation.
	hashes map[[sha256.Size]byte]bool

	// warnings are about values that the configuration does not allow. The nearest allowed value
	// applies in place of each.
	warnings []finding.Finding
}

// item is the entry of a client or an issuer in a file.
type item struct {
	field   string // the entry's place in messages, such as clients[orders]
	nameKey string // the setting that has the name: id or name
	begins  int    // the entry's first line
	line    int    // the line of the name

	violations []finding.Finding
	isTorn     bool // some of its lines could not be read, or were read as a part of something else
	isUnclear  bool // its name is wrong, or that of another entry too
	isHeld     bool // its file is partial
}

func (i *item) applies() bool { return len(i.violations) == 0 && !i.isHeld }

// isWrong reports whether a setting has a violation.
func (i *item) isWrong(setting string) bool {
	return slices.ContainsFunc(i.violations, func(v finding.Finding) bool {
		_, key := splitField(v.Where)
		return strings.HasPrefix(key, setting)
	})
}

// mayHide reports whether a setting, or a part of it, may stand in the entry although the parser has not found it.
func (i *item) mayHide(setting string) bool {
	return i.isTorn || slices.ContainsFunc(i.violations, func(v finding.Finding) bool { return strictyaml.MayMean(v, setting) })
}

func newContents() *fileContents {
	return &fileContents{
		clients: map[string]*Client{}, issuers: map[string]Issuer{},
		clientItems: map[string]*item{}, issuerItems: map[string]*item{},
	}
}

// itemAt returns the last entry with a name that begins in a line or above it; nil if there is none.
func (c *fileContents) itemAt(line int) *item {
	after := sort.Search(len(c.items), func(n int) bool { return c.items[n].begins > line })
	if after == 0 {
		return nil
	}
	return c.items[after-1]
}

// assign notes a violation at the entry that it concerns.
func (p *parser) assign(v finding.Finding) {
	itemField, key := splitField(v.Where)
	if i := p.itemsByField[itemField]; i != nil {
		i.violations = append(i.violations, v)
		if key == i.nameKey {
			i.field = itemField + "]"
			i.isUnclear = true
			p.contents.isPartial = true
		}
		return
	}
	p.contents.isPartial = true
	// By a wrong indent, the end of an entry becomes an item without a name, or a key of the file itself.
	isInList := strings.Contains(v.Where, "[")
	if above := p.contents.itemAt(v.Line); above != nil && (isInList || strictyaml.MayMean(v, "")) {
		above.isTorn = true
	}
}

// nameItems writes ids and names into the places of findings, because clients[217] is hard to find in a file.
func (p *parser) nameItems(found []finding.Finding) {
	for n, f := range found {
		itemField, key := splitField(f.Where)
		if i := p.itemsByField[itemField]; i != nil {
			found[n].Where = i.field + "." + key
		}
	}
}

// splitField divides the path clients[2].secrets[0] into clients[2, which stands for one item of the file's lists,
// and secrets[0].
func splitField(field string) (itemField, key string) {
	itemField, key, _ = strings.Cut(field, "].")
	return itemField, key
}

// kind is "client" or "issuer", and key the setting that has the name: "id" or "name".
func (p *parser) name(m *strictyaml.Map, items map[string]*item, kind, key, example string) string {
	name := m.Required(key, example)
	if name == "" {
		return ""
	}
	at := m.At(key)
	i := &item{field: kind + "s[" + name + "]", nameKey: key, begins: m.At("").Line, line: at.Line}
	itemField, _ := splitField(at.Field)
	p.itemsByField[itemField] = i
	p.contents.items = append(p.contents.items, i)
	if first, taken := items[name]; taken {
		m.Refuse(key, fmt.Sprintf("%s is taken by the %s in line %d", strictyaml.Quote(name), kind, first.line), "give each "+kind+" its own "+key)
		first.isUnclear = true
		return name
	}
	items[name] = i
	return name
}
