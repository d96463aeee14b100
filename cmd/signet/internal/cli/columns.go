package cli

import (
	"slices"
	"strings"
)

// A layout says where a terminal shows each column of a block of rows.
type layout struct {
	abbreviated bool
	shown       []column // on the item's row
	below       []column // on a line each, below that row
	omitted     []string
}

type column struct {
	index, width int
	name         string // as the first row shows it
	rank         int    // the position in [Columns.Optional], or negative if the column is required
}

// fitColumns lays out a list, whose first row is its header. It never truncates a value, but
// takes these steps until the list fits:
//
//  1. Abbreviate the cells that have a short form.
//  2. Leave out optional columns.
//  3. Move the widest columns below each row, and give any room that is left to optional columns.
func fitColumns(rows [][]Cell, optional []string, width int) *layout {
	if all := measure(rows, nil, false); totalWidth(all) <= width {
		return &layout{shown: all}
	}

	l := &layout{abbreviated: true}
	all := measure(rows, optional, true)
	l.shown = slices.DeleteFunc(slices.Clone(all), func(c column) bool { return c.rank >= 0 })

	// The first column always stays, because it identifies the row.
	for len(l.shown) > 1 && totalWidth(l.shown) > width {
		widest := slices.MaxFunc(l.shown[1:], func(a, b column) int { return a.width - b.width })
		l.shown = slices.DeleteFunc(l.shown, func(c column) bool { return c == widest })
		l.below = append(l.below, widest)
	}
	slices.SortFunc(l.below, byIndex)

	slices.SortFunc(all, func(a, b column) int { return a.rank - b.rank })
	for _, c := range all[len(l.shown)+len(l.below):] { // the optional columns
		if totalWidth(l.shown)+columnGap+c.width <= width {
			l.shown = append(l.shown, c)
		} else {
			l.omitted = append(l.omitted, c.name)
		}
	}
	slices.SortFunc(l.shown, byIndex)
	return l
}

// measure returns the columns of rows, which may differ in length.
func measure(rows [][]Cell, optional []string, abbreviated bool) (all []column) {
	for _, cells := range rows {
		for i, cell := range cells {
			if i == len(all) {
				name := cellAt(rows[0], i, abbreviated).Text
				all = append(all, column{index: i, name: strings.ToLower(name), rank: slices.Index(optional, cell.Text)})
			}
			all[i].width = max(all[i].width, textWidth(cellAt(cells, i, abbreviated).Text))
			if cell.Style == Warning || cell.Style == Bad {
				all[i].rank = -1
			}
		}
	}
	return all
}

func byIndex(a, b column) int { return a.index - b.index }

func totalWidth(columns []column) (width int) {
	for _, c := range columns {
		width += c.width + columnGap
	}
	return width - columnGap
}

// cellAt returns a cell of a row, or an empty cell if the row is too short.
func cellAt(cells []Cell, index int, abbreviated bool) (cell Cell) {
	if index < len(cells) {
		cell = cells[index]
	}
	if abbreviated && cell.Short != "" {
		cell.Text = cell.Short
	}
	return cell
}
