package main

import (
	"encoding/base64"
	"fmt"
	"html/template"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	table "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/renderer/html"
	"github.com/yuin/goldmark/text"
)

// flagsPage is the page that shows the commands' help.
const flagsPage = "docs/reference/flags.md"

// A page is one Markdown file. Its Path is also its ID in the HTML file, and PATH:ANCHOR is
// the ID of one of its headings.
type page struct {
	Path     string
	Label    string // the page's name in the index, if it is listed there
	Title    string
	Sections []section
	HTML     template.HTML
}

// A section is a heading below a page's title.
type section struct {
	ID, Title string
	Level     int
}

// A converter converts the pages in tree to HTML.
type converter struct {
	tree  fs.FS
	help  string
	files map[string]string // the text of each example file that a page links to, by path
}

var (
	// Without WithUnsafe, goldmark would drop the pages' SVG pictures. The pages are as trusted as
	// this program.
	markdown = goldmark.New(goldmark.WithExtensions(extension.Table), goldmark.WithRendererOptions(html.WithUnsafe()))

	inlineLink  = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
	notInAnchor = regexp.MustCompile(`[^\w\s-]`)

	// pictureTypes is used instead of package mime, whose results depend on the host.
	pictureTypes = map[string]string{".png": "image/png", ".svg": "image/svg+xml"}
)

// convert reads p's file and fills in p.
func (c *converter) convert(p *page) error {
	source, err := fs.ReadFile(c.tree, p.Path)
	if err != nil {
		return err
	}
	if p.Path == flagsPage {
		source = []byte(withHelp(string(source), c.help))
	}
	document := markdown.Parser().Parse(text.NewReader(source))
	repeats := map[string]int{}
	err = ast.Walk(document, func(node ast.Node, entering bool) (status ast.WalkStatus, err error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch node := node.(type) {
		case *ast.Heading:
			title := plain(string(node.Lines().Value(source)))
			id := p.Path + ":" + anchor(title)
			if repeats[id]++; repeats[id] > 1 {
				id = fmt.Sprintf("%s-%d", id, repeats[id]-1)
			}
			node.SetAttributeString("id", id)
			if p.Title == "" {
				p.Title = title
			} else {
				p.Sections = append(p.Sections, section{ID: id, Title: title, Level: node.Level})
			}
		case *table.TableCell:
			// A phone shows each row as a list, with the column's name before each cell.
			if node.Parent().Kind() == table.KindTableRow {
				node.SetAttributeString("data-column", plain(string(headerOf(node).Lines().Value(source))))
			}
		case *ast.Link:
			node.Destination, err = c.link(p, string(node.Destination))
		case *ast.Image:
			node.Destination, err = c.picture(p, string(node.Destination))
		}
		return ast.WalkContinue, err
	})
	if err != nil {
		return err
	}
	var out strings.Builder
	err = markdown.Renderer().Render(&out, source, document)
	p.HTML = template.HTML(out.String()) //nolint:gosec // goldmark escapes the page's text
	return err
}

// headerOf returns the first cell in the column of cell.
func headerOf(cell ast.Node) ast.Node {
	header := cell.Parent().Parent().FirstChild().FirstChild()
	for cell = cell.PreviousSibling(); cell != nil; cell = cell.PreviousSibling() {
		header = header.NextSibling()
	}
	return header
}

// withHelp replaces the generated tables of the flags' page with help, which has the same headings
// and flags, and adds the examples and details.
func withHelp(source, help string) string {
	introduction, _, _ := strings.Cut(source, "<!-- Generated")
	return introduction + help
}

// plain removes links and code spans from a heading or a link's text, and keeps their words.
func plain(source string) string {
	return strings.ReplaceAll(inlineLink.ReplaceAllString(source, "$1"), "`", "")
}

// anchor returns the anchor that GitHub and GitLab generate for a heading.
func anchor(title string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}

// link converts the target of a link on p to a target in the HTML file. It adds a linked file
// to c.files, so that the HTML file is complete even if it is copied alone. Only a link to a
// directory or a picture stays relative.
func (c *converter) link(p *page, target string) ([]byte, error) {
	name, fragment, _ := strings.Cut(target, "#")
	switch {
	case strings.Contains(name, ":"):
		return []byte(target), nil
	case name == "":
		name = p.Path
	default:
		name = path.Join(path.Dir(p.Path), name)
	}
	info, err := fs.Stat(c.tree, name)
	switch {
	case err != nil:
		return nil, err
	case info.IsDir(), pictureTypes[path.Ext(name)] != "":
		return []byte(name), nil
	case path.Ext(name) == ".md":
		return []byte(strings.TrimSuffix("#"+name+":"+fragment, ":")), nil
	}
	content, err := fs.ReadFile(c.tree, name)
	c.files[name] = string(content)
	return []byte("#" + name), err
}

// picture returns a data URL with a picture that p shows.
func (c *converter) picture(p *page, target string) ([]byte, error) {
	mediaType := pictureTypes[path.Ext(target)]
	if mediaType == "" {
		return nil, fmt.Errorf("cannot embed the picture %s: use a PNG or SVG file", target)
	}
	content, err := fs.ReadFile(c.tree, path.Join(path.Dir(p.Path), target))
	return base64.StdEncoding.AppendEncode([]byte("data:"+mediaType+";base64,"), content), err
}
