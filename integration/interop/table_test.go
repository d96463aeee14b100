package interop

import (
	"fmt"
	"strings"
	"sync"
)

// A table collects test results for logging. It is safe for concurrent use.
type table struct {
	mu    sync.Mutex
	cells map[cell]string
}

type cell struct{ row, column string }

func (t *table) set(row, column string, value any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cells == nil {
		t.cells = map[cell]string{}
	}
	t.cells[cell{row, column}] = fmt.Sprint(value)
}

// markdown renders the given rows and columns, in order.
func (t *table) markdown(rows, columns []string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := "\n| | " + strings.Join(columns, " | ") + " |\n|" + strings.Repeat("---|", len(columns)+1) + "\n"
	for _, row := range rows {
		text += "| " + row + " |"
		for _, column := range columns {
			text += " " + t.cells[cell{row, column}] + " |"
		}
		text += "\n"
	}
	return text
}
