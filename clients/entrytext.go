package clients

// This file finds each entry's text in a file that need not be valid YAML, so that a replica can
// tell which entries an edit has touched. The YAML parser cannot do that, because it returns nothing
// for a file with a syntax error.
//
// When an edit breaks a file, an entry whose text has the same hash as before stays active, in the
// version that the parser last accepted; see [file.keeps]. Any other entry stops, because the edit
// may have been meant to restrict it. For the same reason, a line of doubtful origin counts toward
// the entry before it.
//
// The patterns here therefore read no setting, and cannot grant anything new. If they give an entry
// too many lines, a broken edit nearby stops that entry too. If they give it too few, the entry
// keeps its last valid version until the file is repaired.
//
// [sumEntries] takes three steps: splitItems cuts the text into list items by their indentation,
// joinUnnamed attaches each item without an ID or name to the one before it, and each item is hashed.

import (
	"crypto/sha256"
	"math"
	"regexp"
	"strings"

	"signet/internal/strictyaml"
)

// An entryKey identifies a client, as in {"id", "orders"}, or an issuer, as in {"name", "ci"}.
type entryKey struct{ setting, value string }

// entrySums holds a hash of each entry's text.
type entrySums map[entryKey][sha256.Size]byte

func (s entrySums) has(key entryKey) bool {
	_, found := s[key]
	return found
}

// An item is the text of a list item, or of a whole list that starts on the line of its heading.
// Blank lines, and lines with only a comment, are left out.
type item struct {
	text strings.Builder
	keys []entryKey

	heading  string
	first    bool // under its heading
	flow     bool // the settings are in braces, so their indentation means nothing
	column   int  // where the item's own settings start
	nestedAt int  // the least indentation of a nested value's lines
}

func newItem(heading string) *item {
	return &item{heading: heading, column: math.MaxInt, nestedAt: math.MaxInt}
}

var (
	entryKeyPattern = regexp.MustCompile(`^\s*["']?(id|name)["']?\s*:\s*(?:&[^\s\[\]{},]+\s+)?["']?([\w.~@/-]+)`)
	// openerPattern matches a line whose value follows on the next lines.
	openerPattern = regexp.MustCompile(`:(\s+[&!|>]\S*)*(\s*[\[{])?$`)
	// flowListPattern matches a heading whose list follows on the same line.
	flowListPattern = regexp.MustCompile(`^["']?(clients|issuers)["']?\s*:\s*\[.`)
	flowMapPattern  = regexp.MustCompile(`^(&\S+\s+)?\{`)
	anchorPattern   = regexp.MustCompile(`[\s\[{,:]&([^\s\[\]{},]+)`)
	aliasPattern    = regexp.MustCompile(`\*([^\s\[\]{},]+)`)
)

// sumEntries hashes each entry of a file, together with the entries whose anchors it uses and any
// others with the same key.
func sumEntries(text string) entrySums {
	sums, anchors := entrySums{}, map[string][sha256.Size]byte{}
	for _, it := range joinUnnamed(splitItems(text)) {
		text := strings.TrimRight(it.text.String(), " \n,]}") // in JSON, these depend on what follows
		sum := sha256.Sum256([]byte(text))
		for _, alias := range findAll(aliasPattern, text, "*") {
			sum = joinSums(sum, anchors[alias[1]])
		}

		for _, anchor := range findAll(anchorPattern, text, "&") {
			anchors[anchor[1]] = joinSums(anchors[anchor[1]], sum) // the text may be in a comment
		}
		for _, key := range it.keys {
			sums[key] = joinSums(sums[key], sum)
		}
	}
	return sums
}

// findAll returns the submatches of a pattern whose every match contains the clue. Few texts
// have the clue, and looking for it is many times faster than running the pattern.
func findAll(pattern *regexp.Regexp, text, clue string) [][]string {
	if !strings.Contains(text, clue) {
		return nil
	}
	return pattern.FindAllStringSubmatch(text, -1)
}

func joinSums(a, b [sha256.Size]byte) [sha256.Size]byte { return sha256.Sum256(append(a[:], b[:]...)) }

// joinUnnamed appends each item that has no key to the one before it, under the same heading.
func joinUnnamed(items []*item) (joined []*item) {
	for _, it := range items {
		if len(it.keys) == 0 && !it.first {
			joined[len(joined)-1].text.WriteString(it.text.String())
		} else {
			joined = append(joined, it)
		}
	}
	return joined
}

// splitItems starts an item at each heading, and at each dash or brace outside a nested value.
// The entries under any other heading, such as `disabled:`, are therefore not items.
func splitItems(text string) (items []*item) {
	current := newItem("")
	current.first = true
	items = append(items, current)

	inBrackets := false     // the current list is written as in JSON
	openerAt := math.MaxInt // the column of the previous line's key, if its value is still to come
	for line := range strings.Lines(text) {
		code := strings.TrimRight(withoutComments(line), " \t\r\n")
		rest := strings.TrimLeft(code, " \t")
		if rest == "" {
			continue
		}
		indent := len(code) - len(rest)
		if indent >= openerAt {
			current.nestedAt = min(current.nestedAt, indent)
		}
		openerAt = math.MaxInt

		marker := rest == "-" || strings.HasPrefix(rest, "- ") || (inBrackets && rest[0] == '{')
		switch flowList := flowListPattern.FindStringSubmatch(code); {
		case indent < max(current.column, 1) && headingOf(rest) != "":
			current, inBrackets = newItem(headingOf(rest)), strings.HasSuffix(rest, "[")
			current.first = true
			items = append(items, current)
			continue
		case flowList != nil:
			current = newItem(flowList[1])
			current.first, current.flow = true, true
			items = append(items, current)
		case marker && indent < current.nestedAt:
			current = newItem(current.heading)
			items = append(items, current)
		}

		column := current.add(line, code)
		if mayOpen(code) && openerPattern.MatchString(code) {
			openerAt = column
		}
	}
	return items
}

// mayOpen rules out most lines that openerPattern cannot match, at a fraction of its cost.
func mayOpen(code string) bool {
	return strings.ContainsAny(code[len(code)-1:], ":[{") || strings.ContainsAny(code, "&!|>")
}

// headingOf returns "clients" or "issuers" if line is that heading, perhaps with a typo. A prefix, as
// in `xclients:`, or a longer suffix is no typo, because it may be meant to turn the entries off.
func headingOf(line string) string {
	word := strings.Trim(line, `"':[ `)
	for _, heading := range []string{"clients", "issuers"} {
		renamed := word != heading && (strings.HasSuffix(word, heading) || len(word) > len(heading)+1)
		if !renamed && strictyaml.EditDistance(word, heading) <= 2 {
			return heading
		}
	}
	return ""
}

// add appends a line, whose code has no comment, and returns the column of its key. The text keeps
// the comment, because it may be the end of a quoted value.
func (it *item) add(line, code string) (column int) {
	it.text.WriteString(strings.TrimRight(line, " \t\r\n"))
	it.text.WriteByte('\n')

	setting := strings.TrimLeft(code, " \t-")
	column = len(code) - len(setting)
	if it.column == math.MaxInt && setting != "" && setting != "{" {
		it.column = column
		it.flow = it.flow || flowMapPattern.MatchString(setting)
	}

	if it.flow || column == it.column {
		it.addKeys(setting)
	}
	return column
}

// addKeys adds the ID or name at the start of text, and in braces also those of later settings.
func (it *item) addKeys(text string) {
	for setting := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '{' || r == ',' }) {
		if match := entryKeyPattern.FindStringSubmatch(setting); match != nil {
			if match[1] == "id" || it.heading != "clients" { // a client's rule may require a name
				it.keys = append(it.keys, entryKey{match[1], match[2]})
			}
		}
		if !it.flow {
			return
		}
	}
}
