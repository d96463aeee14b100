package vaultinit

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
)

// A Layout says how much of its list of items [Run] prints. Every layout has the items that
// carry a warning, and all of the text that follows the list.
type Layout int

// The layouts other than EveryItem are for a terminal.
const (
	EveryItem   Layout = iota
	OnlyChanges        // omits what was already present, and ends with a count
	ByKind             // gives one row to each kind of item, such as "4 policies"
)

// An item is a row of the report.
type item struct {
	result string // empty for a remark about the previous item
	kind   string
	name   string
	note   string

	routine bool // whether the item only confirms what the command was asked to do
}

const (
	resultPresent = "present"
	unfoldHint    = "--dry-run lists each one"
)

// add prints it, unless the layout omits it or leaves it to [report.printKinds].
func (r *report) add(it item) {
	r.items = append(r.items, it)
	omitted := r.layout == OnlyChanges && it.routine && it.result == resultPresent
	if !omitted && r.layout != ByKind {
		r.printItem(it)
	}
}

func (r *report) printItem(it item) {
	name := it.name
	if it.note != "" {
		name += " (" + it.note + ")"
	}
	if r.formatItem != nil {
		r.line("%s", r.formatItem(it.result, it.kind, name))
		return
	}
	r.line("%-12s %-14s %s", it.result, it.kind, name)
}

// printKinds prints the items of the layout ByKind. Routine items with the same result and kind
// share a row, and remarks are left out.
func (r *report) printKinds() {
	if r.layout != ByKind {
		return
	}

	var rows [][]item
	for _, it := range r.items {
		i := slices.IndexFunc(rows, func(row []item) bool {
			return it.routine && row[0].routine && it.result == row[0].result && it.kind == row[0].kind
		})
		if i >= 0 {
			rows[i] = append(rows[i], it)
		} else if it.result != "" {
			rows = append(rows, []item{it})
		}
	}

	for _, row := range rows {
		r.printItem(merge(row))
	}
}

// merge returns an item that counts items of one kind, and says where they are or how to
// list them.
func merge(items []item) item {
	if len(items) == 1 {
		return items[0]
	}

	var places []string
	for _, it := range items {
		dir, _ := path.Split(strings.TrimSuffix(it.name, "/"))
		if dir != "" && !slices.Contains(places, "in "+dir) {
			places = append(places, "in "+dir)
		}
	}
	plural := items[0].kind + "s"
	if items[0].kind == "policy" {
		plural = "policies"
	}
	return item{
		result: items[0].result,
		kind:   fmt.Sprintf("%d %s", len(items), plural),
		name:   cmp.Or(strings.Join(places, " and "), "("+unfoldHint+")"),
	}
}

// printCount ends the layout OnlyChanges with a line such as "1 changed, 9 already present".
func (r *report) printCount() {
	if r.layout != OnlyChanges {
		return
	}

	counts := map[string]int{}
	for _, it := range r.items {
		counts[it.result]++
	}
	var parts []string
	for _, result := range []string{"created", "changed", "written", "missing", "not allowed"} {
		if counts[result] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[result], result))
		}
	}
	if n := counts[resultPresent]; n > 0 {
		parts = append(parts, fmt.Sprintf("%d already present; %s", n, unfoldHint))
	}

	if r.printed {
		r.line("")
	}
	r.prose("%s", strings.Join(parts, ", "))
}
