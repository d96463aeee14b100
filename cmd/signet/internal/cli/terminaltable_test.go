package cli

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// layOut prints each part to a table of the given width, and flushes the table in between.
func layOut(t *testing.T, width int, parts ...string) string {
	t.Helper()
	var out strings.Builder
	table := Table{&terminalTable{out: &out, width: width}}
	for _, part := range parts {
		for row := range strings.SplitSeq(part, "\n") {
			table.Cells(strings.Split(row, "|"))
		}
		if err := table.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	return out.String()
}

func TestTerminalTable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		width int
		parts []string
		want  string
	}{
		"fits": {20, []string{"ID|NOTE\nabc|one two\n\n  text"}, "ID   NOTE\nabc  one two\n\n  text\n"},
		"last cell wraps": {
			30,
			[]string{"ID|NOTE\nabc|a note that is longer than its column"},
			"ID   NOTE\nabc  a note that is longer\n     than its column\n",
		},
		"rows stack, also after a flush": {
			20,
			[]string{"ID|LAST USED\nabcdefghi|yesterday!", "x|now"},
			"ID         abcdefghi\nLAST USED\n          yesterday!\n\nID         x\nLAST USED  now\n",
		},
		"no header": {16, []string{"abcdefghi|one two three"}, "abcdefghi  one\n    two three\n"},
		"paragraph": {12, []string{"  één two three four"}, "  één two\n  three four\n"},
		"commands stay on one line": {
			20,
			[]string{"  vault token revoke -accessor abc\nfirst run: signet keys revoke --all --version 3\n(or `signet keys list`.)"},
			"vault token revoke -accessor abc\nfirst run:\nsignet keys revoke --all --version 3\n(or\n`signet keys list`.)\n",
		},
	} {
		if got := layOut(t, c.width, c.parts...); got != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

// Whatever the layout, every word appears whole and in order, and no line is too long.
func TestTerminalTableKeepsWords(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		width := 30 + random.IntN(90)
		text := "FIRST|SECOND|THIRD"
		var want []string
		for range 3 {
			for _, separator := range []string{"\n", "|", "|"} {
				for range 1 + random.IntN(3) {
					word := strings.Repeat(string(rune('a'+random.IntN(26))), 1+random.IntN(30))
					want = append(want, word)
					text += separator + word
					separator = " "
				}
			}
		}
		got := layOut(t, width, text)
		words := strings.Fields(strings.NewReplacer("FIRST", "", "SECOND", "", "THIRD", "").Replace(got))
		if strings.Join(words, " ") != strings.Join(want, " ") {
			t.Fatalf("width %d: the words of %q changed:\n%s", width, text, got)
		}
		for line := range strings.SplitSeq(got, "\n") {
			if len(line) > width {
				t.Fatalf("width %d: line %q is too long", width, line)
			}
		}
	}
}
