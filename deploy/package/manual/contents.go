package main

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
)

// index is the page whose headings and lists become the sidebar.
const index = "docs/README.md"

// A group is a heading of the sidebar, with the pages under it.
type group struct {
	Title string
	Pages []*page
}

var (
	// indexLine matches a heading of the index, or an item of a bulleted list. A numbered list is a
	// reading order, whose pages belong to other groups.
	indexLine = regexp.MustCompile(`(?m)^(?:## (.+)|- .+)$`)
	pageLink  = regexp.MustCompile(`\[([^\]]+)\]\(([\w./-]+\.md)\)`)
)

// readContents returns each page of the manual once: first those that the index lists, in
// its order, and then the others in tree, which are for contributors. It does not read the pages.
func readContents(tree fs.FS) ([]*group, error) {
	source, err := fs.ReadFile(tree, index)
	if err != nil {
		return nil, err
	}
	groups := []*group{{Title: "Start"}}
	seen := map[string]bool{}
	add := func(name, label string) {
		if last := groups[len(groups)-1]; !seen[name] {
			seen[name] = true
			last.Pages = append(last.Pages, &page{Path: name, Label: label})
		}
	}
	add("README.md", "Overview")
	add(index, "Contents")
	for _, line := range indexLine.FindAllStringSubmatch(string(source), -1) {
		if line[1] != "" {
			groups = append(groups, &group{Title: line[1]})
		}
		for _, link := range pageLink.FindAllStringSubmatch(line[0], -1) {
			add(path.Join(path.Dir(index), link[2]), plain(link[1]))
		}
	}
	groups = append(groups, &group{Title: "For contributors"})
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
		names, err := fs.Glob(tree, pattern)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			add(name, "")
		}
	}
	return slices.DeleteFunc(groups, func(g *group) bool { return len(g.Pages) == 0 }), nil
}
