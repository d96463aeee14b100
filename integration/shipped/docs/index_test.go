package docs_test

import (
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// TestIndex checks that CONTRIBUTING.md links to the contributors' pages, and docs/README.md to
// every other page of the manual.
func TestIndex(t *testing.T) {
	t.Parallel()
	for _, page := range manualPages(t) {
		index := "docs/README.md"
		if path.Dir(page) == "docs/contributing" {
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

// TestExamplesAreIndexed checks that the index of the examples leads to every example, directly or
// through a guide that lists its own files.
func TestExamplesAreIndexed(t *testing.T) {
	t.Parallel()
	const index = "docs/examples/README.md"
	targets := []string{index + "#"}
	for _, page := range []string{
		index, "docs/integrate/getting-tokens.md", "docs/integrate/verifying.md", "docs/integrate/workloads.md",
		"docs/integrate/gateways.md", "docs/integrate/migration.md", "docs/integrate/mtls.md", "docs/integrate/dpop.md",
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
		if previous.Name != "" && !strings.Contains(paragraphs[len(paragraphs)-1], path.Base(match[1])+")") {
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
