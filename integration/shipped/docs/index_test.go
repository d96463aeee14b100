package docs_test

import (
	"io/fs"
	"slices"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// TestIndex checks that CONTRIBUTING.md links to the contributors' pages, and docs/README.md to
// every other page of the manual.
func TestIndex(t *testing.T) {
	t.Parallel()
	const usersIndex = "docs/README.md"
	forContributors := []string{"docs/code.md", "docs/releasing.md", "docs/writing-output.md"}
	for _, pattern := range []string{"docs/*.md", "docs/*/*.md"} {
		pages, err := fs.Glob(tree, pattern)
		if err != nil || len(pages) == 0 {
			t.Fatalf("%s: got %d pages, %v", pattern, len(pages), err)
		}

		for _, page := range pages {
			index := usersIndex
			if slices.Contains(forContributors, page) {
				index = "CONTRIBUTING.md"
			}
			targets, err := linksIn(index)
			if err != nil {
				t.Fatal(err)
			}
			if page != index && !slices.Contains(targets, page+"#") {
				t.Errorf("%s does not link to %s", index, page)
			}
		}
	}
}

// TestExamplesAreIndexed checks that the index of the examples leads to every example, directly or
// through a guide that lists its own files.
func TestExamplesAreIndexed(t *testing.T) {
	t.Parallel()
	const index = "docs/examples/README.md"
	targets := []string{index + "#"}
	for _, page := range []string{
		index, "docs/getting-tokens.md", "docs/verifying.md", "docs/workloads.md",
		"docs/recipes/gateways.md", "docs/recipes/moving.md", "docs/recipes/mtls.md", "docs/recipes/dpop.md",
	} {
		links, err := linksIn(page)
		if err != nil {
			t.Fatal(err)
		}
		targets = append(targets, links...)
	}
	err := fs.WalkDir(tree, "docs/examples", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && (entry.Name() == "__pycache__" || entry.Name() == ".pytest_cache") {
			return fs.SkipDir
		}
		if err == nil && !entry.IsDir() && !strings.HasSuffix(name, "_test.go") && !slices.Contains(targets, name+"#") {
			t.Errorf("%s does not lead to %s", index, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestGuidesLeadToProduction follows the first page of each step in the index, which is the way
// for Vault's owner on hosts. Each page must end with a link to the next, and TLS must be set
// up before a host copies the configuration or a service receives a secret.
func TestGuidesLeadToProduction(t *testing.T) {
	t.Parallel()
	index := doctest.Read(t, "docs/README.md").Section(t, "From nothing to production")
	var previous doctest.Page
	var all strings.Builder
	for line := range strings.Lines(index.Text) {
		match := link.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		paragraphs := strings.Split(strings.TrimSpace(previous.Text), "\n\n")
		if previous.Name != "" && !strings.Contains(paragraphs[len(paragraphs)-1], match[0]) {
			t.Errorf("%s does not end with a link to %s", previous.Name, match[1])
		}
		previous = doctest.Read(t, "docs/"+match[1])
		all.WriteString(previous.Text)
	}
	before, after, _ := strings.Cut(all.String(), "ssl_certificate")
	for _, command := range []string{"--for replica", "signet client add"} {
		if strings.Contains(before, command) || !strings.Contains(after, command) {
			t.Errorf("the guides must show %q after the TLS setup, and not before", command)
		}
	}
}
