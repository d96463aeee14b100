package docs_test

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// guaranteeRow captures a list of functions and a list of tests.
var guaranteeRow = regexp.MustCompile("^\\| .+ \\| `(.+)` \\| `(.+)` \\|$")

func TestGuaranteesNameExistingCode(t *testing.T) {
	t.Parallel()
	section := doctest.Read(t, "docs/contributing/code.md").Section(t, "Review the security guarantees")
	_, rest, _ := strings.Cut(section.Text, "---|\n")
	table, _, _ := strings.Cut(rest, "\n\n")

	for row := range strings.SplitSeq(strings.TrimSpace(table), "\n") {
		match := guaranteeRow.FindStringSubmatch(row)
		if match == nil {
			t.Fatalf("got row %q, want a guarantee, a function and a test", row)
		}

		for name := range strings.SplitSeq(match[1], "`, `") {
			t.Run(name, func(t *testing.T) {
				dir, function, _ := strings.Cut(name, ".")
				if receiver, method, ok := strings.Cut(function, "."); ok {
					function = `\(\w+ \*?` + receiver + `\) ` + method
				}
				wantLine(t, dir+"/*.go", `func `+function+`\(`)
			})
		}

		for name := range strings.SplitSeq(match[2], "`, `") {
			t.Run(name, func(t *testing.T) {
				dir, test, _ := strings.Cut(name, ".Test")
				parent, subtest, ok := strings.Cut(test, "/")
				wantLine(t, dir+"/*_test.go", `func Test`+parent+`\(`)
				if ok {
					wantLine(t, dir+"/*_test.go", `\t+"`+subtest+`":`)
				}
			})
		}
	}
}

func TestCodeGuideNamesExistingPaths(t *testing.T) {
	t.Parallel()
	pattern := regexp.MustCompile("`([a-z]+/[\\w/]+(?:\\.(?:go|lua|yaml|acl))?)`")
	paths := pattern.FindAllStringSubmatch(doctest.Read(t, "docs/contributing/code.md").Prose(), -1)
	if len(paths) == 0 {
		t.Fatal("found no paths")
	}

	for _, match := range paths {
		if _, err := fs.Stat(tree, match[1]); err != nil {
			t.Error(err)
		}
	}
}

// wantLine fails the test unless a file that matches glob has a line that starts with pattern.
func wantLine(t *testing.T, glob, pattern string) {
	t.Helper()
	names, err := fs.Glob(tree, glob)
	if err != nil {
		t.Fatal(err)
	}

	line := regexp.MustCompile("(?m)^" + pattern)
	for _, name := range names {
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			t.Fatal(err)
		}
		if line.Match(text) {
			return
		}
	}
	t.Errorf("no line in %s starts with %s", glob, pattern)
}
