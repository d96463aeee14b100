package docs_test

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// guaranteeRow captures the package and name of a function, and then those of a test.
var guaranteeRow = regexp.MustCompile("^\\| .+ \\| `([\\w/]+)\\.([\\w.]+)` \\| `([\\w/]+)\\.(Test[\\w/]+)` \\|$")

func TestGuaranteesNameExistingCode(t *testing.T) {
	t.Parallel()
	section := doctest.Read(t, "docs/code.md").Section(t, "Review the security guarantees")
	_, rest, _ := strings.Cut(section.Text, "---|\n")
	table, _, _ := strings.Cut(rest, "\n\n")

	for row := range strings.SplitSeq(strings.TrimSpace(table), "\n") {
		match := guaranteeRow.FindStringSubmatch(row)
		if match == nil {
			t.Fatalf("got row %q, want a guarantee, a function and a test", row)
		}
		dir, function, testDir, test := match[1], match[2], match[3], match[4]

		t.Run(function, func(t *testing.T) {
			if receiver, method, ok := strings.Cut(function, "."); ok {
				function = `\(\w+ \*?` + receiver + `\) ` + method
			}
			wantLine(t, dir+"/*.go", `func `+function+`\(`)

			parent, subtest, ok := strings.Cut(test, "/")
			wantLine(t, testDir+"/*_test.go", `func `+parent+`\(`)
			if ok {
				wantLine(t, testDir+"/*_test.go", `\t+"`+subtest+`":`)
			}
		})
	}
}

func TestCodeGuideNamesExistingPaths(t *testing.T) {
	t.Parallel()
	pattern := regexp.MustCompile("`([a-z]+/[\\w/]+(?:\\.(?:go|lua|yaml|acl))?)`")
	paths := pattern.FindAllStringSubmatch(doctest.Read(t, "docs/code.md").Prose(), -1)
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
