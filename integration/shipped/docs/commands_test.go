package docs_test

import (
	"io/fs"
	"regexp"
	"slices"
	"testing"

	"signet/testutil/doctest"
)

// TestShellExamplesHaveNoComments checks that the shell commands in the documentation
// contain no comments. A pasted comment would break the command in an interactive zsh,
// which treats # as an ordinary argument unless INTERACTIVE_COMMENTS is set.
func TestShellExamplesHaveNoComments(t *testing.T) {
	t.Parallel()
	pages, err := fs.Glob(tree, "docs/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal(pages, err)
	}
	recipes, err := fs.Glob(tree, "docs/recipes/*.md")
	if err != nil || len(recipes) == 0 {
		t.Fatal(recipes, err)
	}
	for _, page := range slices.Concat(pages, recipes, []string{"README.md"}) {
		for _, code := range doctest.Read(t, page).Blocks("", "sh") {
			if comment := regexp.MustCompile(`(?m)^(.*\s)?#.*$`).FindString(code); comment != "" {
				t.Errorf("%s: comment in a command block: %s", page, comment)
			}
		}
	}
}
