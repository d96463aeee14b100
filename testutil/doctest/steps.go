package doctest

import (
	"fmt"
	"regexp"
	"testing"
)

var (
	stepNumber = regexp.MustCompile(`(?m)^\d+\. `)
	inlineCode = regexp.MustCompile("`([^`]+)`")
)

// Follow calls one function for each numbered step before the first heading, in order. It
// fails the test if their numbers differ, so that a new step cannot go untested.
func (p Page) Follow(tb testing.TB, actions ...func(step Page)) {
	tb.Helper()
	text := p.Text
	if headings := p.headings(); len(headings) > 0 {
		text = text[:headings[0].start]
	}
	steps := stepNumber.Split(text, -1)[1:]
	if len(steps) != len(actions) {
		tb.Fatalf("%s has %d steps, but the test follows %d", p.Name, len(steps), len(actions))
	}

	for i, step := range steps {
		actions[i](Page{Name: fmt.Sprintf("%s, step %d", p.Name, i+1), Text: step})
	}
}

// Inline returns the code spans in the prose that match pattern. There must be at least one.
func (p Page) Inline(tb testing.TB, pattern string) (spans []string) {
	tb.Helper()
	wanted := regexp.MustCompile(pattern)
	for _, m := range inlineCode.FindAllStringSubmatch(p.Prose(), -1) {
		if wanted.MatchString(m[1]) {
			spans = append(spans, m[1])
		}
	}
	if len(spans) == 0 {
		tb.Fatalf("%s has no inline code that matches %s", p.Name, pattern)
	}
	return spans
}
