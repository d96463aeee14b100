package clients_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"signet/admin/clientsfile"
	"signet/clients"
)

// matches is a naive reference implementation of the pattern rules in the package comment.
func matches(pattern, s string) bool {
	if pattern == "" {
		return s == ""
	}
	if pattern[0] != '*' {
		return s != "" && pattern[0] == s[0] && matches(pattern[1:], s[1:])
	}
	for n := 1; n <= len(s) && s[n-1] != ':' && s[n-1] != '/'; n++ {
		if matches(pattern[1:], s[n:]) {
			return true
		}
	}
	return false
}

// matchesAny reports whether a policy with the given patterns should allow s. A string that
// contains a star is never allowed.
func matchesAny(patterns []string, s string) bool {
	if strings.Contains(s, "*") {
		return false
	}
	return slices.ContainsFunc(patterns, func(p string) bool { return matches(p, s) })
}

// patterns generates short patterns from a small alphabet. The alphabet is weighted toward
// "a" and "*" so that values often match. The pattern "x" is excluded because it is the
// test client's ID, which cannot be a subject.
func patterns() *rapid.Generator[[]string] {
	pattern := rapid.StringOfN(rapid.SampledFrom([]rune("aab:/**")), 1, 10, -1).
		Filter(func(s string) bool { return !strings.Contains(s, "**") && s != "x" })
	return rapid.SliceOfNDistinct(pattern, 1, 3, rapid.ID)
}

// drawValue draws either a random string or one of the patterns with its stars filled in.
func drawValue(t *rapid.T, patterns []string) string {
	if rapid.Bool().Draw(t, "random") {
		return rapid.StringOfN(rapid.SampledFrom([]rune("aab:/*")), 0, 12, -1).Draw(t, "value")
	}
	var b strings.Builder
	for _, r := range rapid.SampledFrom(patterns).Draw(t, "pattern") {
		if r == '*' {
			b.WriteString(rapid.StringOfN(rapid.SampledFrom([]rune("aaab:")), 0, 4, -1).Draw(t, "star"))
			continue
		}
		b.WriteRune(r)
	}
	return b.String()
}

func TestGlobsMatchTheReference(t *testing.T) {
	t.Parallel()
	results := map[bool]int{}
	rapid.Check(t, func(rt *rapid.T) {
		list := patterns().Draw(rt, "patterns")
		c := newClient(t, clientsfile.Entry{Subjects: list, Scopes: list})

		for range 20 {
			s := drawValue(rt, list)
			want := matchesAny(list, s)
			results[want]++
			if got := c.AllowsSubject(s); got != want {
				rt.Fatalf("subject %q, patterns %q: got %v, want %v", s, list, got, want)
			}

			if s == "" {
				continue // an empty scope is always allowed
			}
			if _, err := c.ScopesFor(c.Audiences).Scope(s); (err == nil) != want {
				rt.Fatalf("scope %q, patterns %q: got error %v, want allowed = %v", s, list, err, want)
			}
		}
	})

	const minCount = 20 // out of thousands of values
	if results[true] < minCount || results[false] < minCount {
		t.Errorf("too few matching or non-matching values: %v", results)
	}
}

// FuzzSubject compares AllowsSubject with equivalent regular expressions.
func FuzzSubject(f *testing.F) {
	list := []string{"user:*", "*/a*b*c", "zoë*", "exact"}
	expressions := make([]string, 0, len(list))
	for _, p := range list {
		expressions = append(expressions, strings.ReplaceAll(regexp.QuoteMeta(p), `\*`, `[^:/*]+`))
	}
	want := regexp.MustCompile(`\A(?:` + strings.Join(expressions, "|") + `)\z`)
	controlChar := regexp.MustCompile(`\p{Cc}`)
	c := newClient(f, clientsfile.Entry{Subjects: list})
	for _, s := range []string{"user:a", "user:a:b", "x/aabbcc", "zoë", "zoës", "exact", "user:*", "user:\n", "user:\xff"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		got := c.AllowsSubject(s)
		if got && !want.MatchString(s) {
			t.Errorf("%q was allowed", s)
		}
		validSubject := len(s) <= clients.MaxSubjectLength && utf8.ValidString(s) && !controlChar.MatchString(s)
		if !got && validSubject && want.MatchString(s) {
			t.Errorf("%q was rejected", s)
		}
	})
}

// A naive matcher would take exponential time on a pattern with 100 stars and a value that
// almost matches, so this test would never finish.
func TestGlobsTakeBoundedTime(t *testing.T) {
	t.Parallel()
	c := newClient(t, clientsfile.Entry{Subjects: []string{strings.Repeat("a*", 100) + "b"}})
	if c.AllowsSubject(strings.Repeat("a", 255)) {
		t.Error("got a match, want none")
	}
}
