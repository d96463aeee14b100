package cli

import (
	"fmt"
	"testing"
)

// TestFitTable makes a table fit into terminals of several widths. Only whole columns may go, from the right.
func TestFitTable(t *testing.T) {
	t.Parallel()
	rows := [][]string{{"RING", "KID", "AGE"}, {"es", "abcdef", "1d"}} // 4, 6 and 3 wide, with 2 between
	for width, want := range map[int]string{
		0: "[]", 17: "[]", 16: "[AGE]", 12: "[AGE]", 11: "[KID AGE]", 1: "[KID AGE]",
	} {
		kept, dropped := FitTable(rows, width)
		if got := fmt.Sprint(dropped); got != want {
			t.Errorf("width %d: %s are left out, want %s", width, got, want)
		}
		for i, cells := range kept {
			if len(cells)+len(dropped) != len(rows[i]) {
				t.Errorf("width %d: row %d has %q", width, i, cells)
			}
		}
	}
}
