package doctest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// SampleOf returns a page with only the text block that follows the block that contains
// command, after applying [Replace].
func (p Page) SampleOf(tb testing.TB, command string, oldnew ...string) Page {
	tb.Helper()
	next := slices.Index(p.Blocks(), p.BlockWith(tb, command)) + 1
	blocks := fencedBlock.FindAllStringSubmatch(p.Text, -1)
	if next == len(blocks) || blocks[next][2] != "text" {
		tb.Fatalf("%s has no sample output after %q", p.Name, command)
	}

	name := p.Name + ", the sample of " + command
	return Page{Name: name, Text: Replace(tb, name, blocks[next][0], oldnew...)}
}

// WantSamples checks that output has the lines of the page's text blocks, in order. In a
// sample, "..." matches any text within a line.
func (p Page) WantSamples(tb testing.TB, output string) {
	tb.Helper()
	samples := p.Blocks("text")
	if len(samples) == 0 {
		tb.Fatalf("%s has no sample output", p.Name)
	}

	remaining := output
	for line := range strings.Lines(strings.Join(samples, "")) {
		pattern := strings.Join(strings.Fields(regexp.QuoteMeta(line)), " +")
		match := regexp.MustCompile("(?m)^ *" + strings.ReplaceAll(pattern, `\.\.\.`, ".*") + " *$").FindStringIndex(remaining)
		if match == nil {
			tb.Errorf("%s: no line matches %q in the remaining output:\n%s", p.Name, line, remaining)
			return
		}
		remaining = remaining[match[1]:]
	}
}
