package docs_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/doctest"
)

var (
	// link matches a Markdown link and captures its target.
	link = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	// manualPage matches the path of a page in docs/, with an optional anchor.
	manualPage = regexp.MustCompile(`docs/([a-z]+/)?[\w.-]+\.md(#[\w-]+)?`)
)

// tree is the repository's file tree.
var tree = os.DirFS("../../..")

// manualPages returns the paths of all pages in docs/.
func manualPages(t *testing.T) (pages []string) {
	t.Helper()
	for _, pattern := range []string{"docs/*.md", "docs/*/*.md"} {
		matches, err := fs.Glob(tree, pattern)
		if err != nil || len(matches) == 0 {
			t.Fatalf("%s: got %d pages, %v", pattern, len(matches), err)
		}
		pages = append(pages, matches...)
	}
	return pages
}

// TestLinks checks that links point to existing files and anchors. It covers relative links
// in Markdown files, as well as references to the manual in other files, such as Go code
// and alerts.
func TestLinks(t *testing.T) {
	t.Parallel()

	anchors := map[string][]string{} // caches each file's anchors
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		if entry.IsDir() {
			if testutil.IsGeneratedOrHidden(name) {
				return fs.SkipDir
			}
			return nil
		}

		// Other files include what earlier releases recorded, which names those releases' pages.
		shipped := strings.HasPrefix(name, "docs/") || strings.HasPrefix(name, "deploy/")
		if !shipped && !slices.Contains([]string{".md", ".go", ".yml", ".sh", ".html"}, path.Ext(name)) {
			return nil
		}
		targets, err := linksIn(name)
		if err != nil {
			return err
		}
		for _, target := range targets {
			if err := checkLink(target, anchors); err != nil {
				t.Errorf("%s refers to %s: %v", name, target, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// linksIn returns a file's link targets as repository-relative paths with optional anchors.
func linksIn(name string) (targets []string, err error) {
	text, err := fs.ReadFile(tree, name)
	if err != nil {
		return nil, err
	}
	if path.Ext(name) != ".md" {
		return manualPage.FindAllString(string(text), -1), nil
	}
	for _, match := range link.FindAllStringSubmatch(doctest.Page{Text: string(text)}.Prose(), -1) {
		target := match[1]
		if strings.Contains(target, "://") || strings.HasPrefix(target, "mailto:") {
			continue
		}
		file, anchor, _ := strings.Cut(target, "#")
		if file == "" {
			file = path.Base(name) // same page
		}
		targets = append(targets, path.Join(path.Dir(name), file)+"#"+anchor)
	}
	return targets, nil
}

// checkLink returns an error if target does not exist. The anchors map caches each file's
// anchors.
func checkLink(target string, anchors map[string][]string) error {
	file, anchor, _ := strings.Cut(target, "#")
	info, err := fs.Stat(tree, file)
	if err != nil {
		return err
	}
	if anchor == "" || info.IsDir() {
		return nil
	}

	if _, cached := anchors[file]; !cached {
		text, err := fs.ReadFile(tree, file)
		if err != nil {
			return err
		}
		for _, title := range (doctest.Page{Text: string(text)}).Headings() {
			anchors[file] = append(anchors[file], anchorOf(title))
		}
	}

	if !slices.Contains(anchors[file], anchor) {
		return fmt.Errorf("%s has no heading #%s", file, anchor)
	}
	return nil
}

// anchorOf returns the anchor that GitHub and GitLab generate for a heading.
func anchorOf(text string) string {
	text = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`).ReplaceAllString(text, "$1") // replace each link with its text
	text = regexp.MustCompile(`[^\w\s-]`).ReplaceAllString(strings.ToLower(text), "")
	return strings.ReplaceAll(text, " ", "-")
}
