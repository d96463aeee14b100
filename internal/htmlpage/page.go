// Package htmlpage draws HTML pages with plots in SVG. A page needs nothing else: no script, no
// font and no image from anywhere. It can be read on a screen of any width, light or dark, on
// paper, and aloud.
//
// The template escapes all text. But text that other people chose, such as client ids, may still
// have invisible or misleading characters. The caller must pass such text through [Display] first.
package htmlpage

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"fmt"
	"html/template"
	"io"
)

//go:embed page.gohtml
var source string

// The style sheet: plot.css has the colours and the plots, page.css the rest.
var (
	//go:embed page.css
	pageStyle string
	//go:embed plot.css
	plotStyle string
)

var (
	templates = template.Must(template.New("page").Parse(source))
	style     = plotStyle + pageStyle
	// policy is the Content-Security-Policy. It allows only this style sheet, and loads nothing.
	policy = func() string {
		hash := sha256.Sum256([]byte(style))
		return "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "'; img-src data:; base-uri 'none'; form-action 'none'"
	}()
)

// Page is one HTML page.
type Page struct {
	Title, Heading string
	Lead           string  // a sentence below the heading
	Alarms         []Alarm // before all sections
	Sections       []Section
}

// Alarm is a message that must be seen first.
type Alarm struct {
	ID, Title, Text string
	Commands        []string // to run; they stand behind the text
	Table           *Table   // nil = none
}

// Section is a part of a page. Only ID and Title are required.
type Section struct {
	ID, Title string
	Lead      string // a sentence below the title
	Cards     []Card
	Notes     []string
	Legend    []LegendEntry
	Plot      *Plot
	Tables    []Table
	Wide      bool    // the tables stand below the plot, and not beside it
	Small     []Table // stand side by side, below all else
}

// Card is one figure of a summary. Its class is its colour: good, warn, bad or "".
type Card struct {
	Name, Value, Class string
	Details            []string
}

// LegendEntry says what a colour stands for.
type LegendEntry struct{ Class, Text string }

// Write writes the page as HTML.
func (p *Page) Write(out io.Writer) error {
	err := templates.Execute(out, struct {
		*Page
		Style  template.CSS
		Policy string
	}{p, template.CSS(style), policy}) //nolint:gosec // G203: the style sheet is ours
	if err != nil {
		return fmt.Errorf("writing HTML: %w", err)
	}
	return nil
}
