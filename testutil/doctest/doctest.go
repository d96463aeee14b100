// Package doctest reads the manual's Markdown pages, so that tests can run their examples
// and compare their tables with the code. Helpers that take a testing.TB fail the test if
// the page lacks what they look for, so an edit cannot silently disable a test.
package doctest

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/testutil"
)

// ExampleIssuer is the issuer URL in the manual's examples.
const ExampleIssuer = "https://tokens.example.com"

// A Page is a page of the manual, or one of its sections.
type Page struct {
	Name string // identifies the page in messages
	Text string
}

// Read returns the page at path, which is relative to the repository root.
func Read(tb testing.TB, path string) Page {
	tb.Helper()
	return Page{Name: path, Text: string(testutil.ReadFile(tb, filepath.Join(testutil.Root(), path)))}
}

// WithIssuer returns a copy of p in which issuer replaces ExampleIssuer.
func (p Page) WithIssuer(issuer string) Page {
	p.Text = strings.ReplaceAll(p.Text, ExampleIssuer, issuer)
	return p
}

var (
	// fencedBlock matches a code block, including one that is indented in a list. It
	// captures the indentation, the language and the code with a leading newline.
	fencedBlock = regexp.MustCompile("(?ms)^( *)```(\\w*)(\n.*?)^ *```$")
	// blockOrHeading matches code blocks as well as headings, because a line that starts
	// with # in a code block is not a heading.
	blockOrHeading = regexp.MustCompile(fencedBlock.String() + `|^(?P<level>#+) (?P<title>[^\n]*)$`)
)

type heading struct {
	title      string
	level      int
	start, end int // offsets of the heading's line
}

func (p Page) headings() (all []heading) {
	level, title := 2*blockOrHeading.SubexpIndex("level"), 2*blockOrHeading.SubexpIndex("title")
	for _, m := range blockOrHeading.FindAllStringSubmatchIndex(p.Text, -1) {
		if m[level] >= 0 {
			all = append(all, heading{title: p.Text[m[title]:m[title+1]], level: m[level+1] - m[level], start: m[0], end: m[1]})
		}
	}
	return all
}

// Headings returns the titles of the headings at every level.
func (p Page) Headings() (titles []string) {
	for _, h := range p.headings() {
		titles = append(titles, h.title)
	}
	return titles
}

// Topics returns the titles of the second-level headings.
func (p Page) Topics() (titles []string) {
	for _, h := range p.headings() {
		if h.level == 2 {
			titles = append(titles, h.title)
		}
	}
	return titles
}

// Section returns the text under the first heading with the given title, including its
// subsections.
func (p Page) Section(tb testing.TB, title string) Page {
	tb.Helper()
	headings := p.headings()
	i := slices.IndexFunc(headings, func(h heading) bool { return h.title == title })
	if i < 0 {
		tb.Fatalf("%s has no heading %q", p.Name, title)
	}
	end := len(p.Text)
	for _, next := range headings[i+1:] {
		if next.level <= headings[i].level {
			end = next.start
			break
		}
	}
	return Page{Name: p.Name + ", " + title, Text: p.Text[headings[i].end:end]}
}

// Prose returns the text without its code blocks.
func (p Page) Prose() string { return fencedBlock.ReplaceAllString(p.Text, "") }

// Blocks returns the contents of the code blocks in the given languages, or of all code
// blocks if no language is given. It removes the indentation of a block in a list.
func (p Page) Blocks(languages ...string) (blocks []string) {
	for _, m := range fencedBlock.FindAllStringSubmatch(p.Text, -1) {
		if len(languages) == 0 || slices.Contains(languages, m[2]) {
			blocks = append(blocks, strings.ReplaceAll(m[3], "\n"+m[1], "\n")[1:])
		}
	}
	return blocks
}

// Commands returns the concatenated sh code blocks, which a reader can paste into a shell.
func (p Page) Commands(tb testing.TB) string {
	tb.Helper()
	blocks := p.Blocks("sh")
	if len(blocks) == 0 {
		tb.Fatalf("%s has no commands", p.Name)
	}
	return strings.Join(blocks, "")
}

// Code returns the nth code block under a heading, counting from 0, after applying
// [Replace].
func (p Page) Code(tb testing.TB, title string, n int, oldnew ...string) string {
	tb.Helper()
	section := p.Section(tb, title)
	blocks := section.Blocks()
	if n >= len(blocks) {
		tb.Fatalf("%s has no code block %d", section.Name, n)
	}
	return Replace(tb, section.Name, blocks[n], oldnew...)
}

// BlockWith returns the only code block that contains text, after applying [Replace]. A
// leading newline in text matches the start of any line.
func (p Page) BlockWith(tb testing.TB, text string, oldnew ...string) string {
	tb.Helper()
	found := slices.DeleteFunc(p.Blocks(), func(block string) bool { return !strings.Contains("\n"+block, text) })
	if len(found) != 1 {
		tb.Fatalf("%s: got %d code blocks with %q, want 1", p.Name, len(found), text)
	}
	return Replace(tb, p.Name, found[0], oldnew...)
}

// Replace applies pairs of old and new strings to text, one after the other. It fails the
// test if an old string is not found. The source argument names the text in that message.
func Replace(tb testing.TB, source, text string, oldnew ...string) string {
	tb.Helper()
	for pair := range slices.Chunk(oldnew, 2) {
		if !strings.Contains(text, pair[0]) {
			tb.Fatalf("%s: %s not found in\n%s", source, pair[0], text)
		}
		text = strings.ReplaceAll(text, pair[0], pair[1])
	}
	return text
}
