// Package browsertest renders pages in headless Chromium and checks that no content
// overlaps or is clipped. It checks each page on narrow and wide screens, in light and dark
// mode, and in print. Pages must not run scripts or load resources.
//
// Set SIGNET_SCREENSHOTS to a directory to keep the screenshots.
package browsertest

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"signet/testutil/realtest"
)

// A Page is an HTML document to check.
type Page struct {
	Name  string
	HTML  []byte
	Plots int // expected number of plots
}

// Viewport widths in CSS pixels.
const (
	phoneWidth   = 390
	desktopWidth = 1280
	paperWidth   = 718 // A4, excluding margins
)

type view struct {
	width  int64
	scheme string // light, dark or print
}

var views = []view{{phoneWidth, "light"}, {phoneWidth, "dark"}, {desktopWidth, "light"}, {desktopWidth, "dark"}, {paperWidth, "print"}}

// Check renders each page at phone, desktop and paper widths, and reports each defect as a
// test error.
func Check(t *testing.T, pages ...Page) {
	t.Helper()
	b := startWithPages(t, pages)
	for _, p := range pages {
		for _, v := range views {
			b.checkLayout(&p, v)
		}
		b.checkPrint(&p)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.messages) > 0 {
		t.Errorf("the browser reported %q", b.messages)
	}
	for _, url := range b.requests {
		if !strings.HasPrefix(url, b.url+"/") && url != "data:," { // "data:," is an empty favicon
			t.Errorf("a page loaded the external resource %s", url)
		}
	}
	if len(b.requests) < len(views)*len(pages) { // each page is loaded once per view
		t.Errorf("browser reported only %d requests for %d pages", len(b.requests), len(pages))
	}
}

// A browser holds a Chromium instance and the server that hosts the pages.
type browser struct {
	*testing.T
	ctx context.Context //nolint:containedctx // chromedp stores the browser in the context
	url string          // server URL

	mu       sync.Mutex // guards the fields below
	messages []string   // console output, dialogs and errors; should stay empty
	requests []string   // requested URLs
}

// Start starts a browser for the duration of the test and returns its chromedp context.
func Start(t *testing.T) context.Context {
	t.Helper()
	var program string
	for _, name := range []string{"chromium", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil {
			program = found
			break
		}
	}
	realtest.Need(t, program != "", "chromium or google-chrome (apt-get install chromium)")
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(program), chromedp.NoSandbox,
		chromedp.Flag("disable-dev-shm-usage", true), chromedp.WSURLReadTimeout(time.Minute))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("starting %s: %v", program, err)
	}
	return ctx
}

// startWithPages starts a browser and a server that hosts the given pages. Both run until
// the test ends.
func startWithPages(t *testing.T, pages []Page) *browser {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, p := range pages {
			if r.URL.Path == "/"+p.Name {
				_, _ = w.Write(p.HTML)
			}
		}
	}))
	t.Cleanup(server.Close)
	ctx := Start(t)
	b := &browser{T: t, ctx: ctx, url: server.URL}
	if err := chromedp.Listen(ctx, b.recordEvent); err != nil {
		t.Fatal(err)
	}
	if _, err := chromedp.Call(ctx, network.Enable, network.EnableParams{}); err != nil {
		t.Fatal(err)
	}
	return b
}

// recordEvent collects the browser's messages and requests.
func (b *browser) recordEvent(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventConsoleAPICalled:
		b.messages = append(b.messages, fmt.Sprint("console ", e.Type, " ", e.Args))
	case *runtime.EventExceptionThrown:
		b.messages = append(b.messages, "exception: "+e.ExceptionDetails.Text)
	case *log.EventEntryAdded:
		b.messages = append(b.messages, fmt.Sprint("log ", e.Entry.Level, " ", e.Entry.Text))
	case *network.EventRequestWillBeSent:
		b.requests = append(b.requests, e.Request.URL)
	case *page.EventJavascriptDialogOpening:
		b.messages = append(b.messages, "dialog: "+e.Message)
	}
}

// A box is an element's bounding box in page pixels.
type box struct{ Left, Top, Right, Bottom float64 }

// overlaps reports whether two boxes overlap by more than half a pixel.
func (b *box) overlaps(o *box) bool {
	const tolerance = 0.5
	return b.Left < o.Right-tolerance && o.Left < b.Right-tolerance && b.Top < o.Bottom-tolerance && o.Top < b.Bottom-tolerance
}

// overflows reports whether b extends beyond o by more than one pixel. The tolerance allows
// for glyph overhang.
func (b *box) overflows(o *box) bool {
	const tolerance = 1
	return b.Left < o.Left-tolerance || b.Right > o.Right+tolerance || b.Top < o.Top-tolerance || b.Bottom > o.Bottom+tolerance
}

type plotBox struct {
	ID     string
	Box    box
	Labels []labelBox
	Now    []box // segments of the line that marks the current time
	Marks  int   // number of visible bars
}

type labelBox struct {
	Text string
	Box  box
}

// plotBoxesScript returns a plotBox for each plot on the page.
const plotBoxesScript = `(() => {
  const box = e => { const b = e.getBoundingClientRect(); return {Left: b.left + scrollX, Top: b.top + scrollY, Right: b.right + scrollX, Bottom: b.bottom + scrollY}; };
  return [...document.querySelectorAll("svg")].map(s => ({
    ID: s.id, Box: box(s), Marks: [...s.querySelectorAll("rect")].filter(r => r.getBoundingClientRect().width > 0 && r.getBoundingClientRect().height > 0).length,
    Now: [...s.querySelectorAll("line.now")].map(box),
    Labels: [...s.querySelectorAll("text")].map(t => ({Text: t.textContent, Box: box(t)})),
  }));
})()`

// clippedTablesScript returns the captions of tables that are wider than their container.
const clippedTablesScript = `[...document.querySelectorAll("table")].filter(t => t.offsetWidth > t.parentElement.clientWidth + 1).map(t => t.caption.textContent)`

// loneCardsScript returns the names of cards that are alone in a row although they have siblings.
const loneCardsScript = `[...document.querySelectorAll(".cards > :not(:only-child)")].filter(c =>
  [...c.parentElement.children].filter(o => o.offsetTop == c.offsetTop).length == 1).map(c => c.firstChild.textContent)`

// checkLayout checks that the page fits the width of the view, has exactly one h1 element,
// and contains the expected number of plots. At desktop width, it also checks that no table
// needs horizontal scrolling.
func (b *browser) checkLayout(p *Page, v view) {
	b.Helper()
	name := fmt.Sprintf("%s-%d-%s", p.Name, v.width, v.scheme)
	media := emulation.SetEmulatedMediaParams{Media: "screen", Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: v.scheme}}}
	if v.scheme == "print" {
		media = emulation.SetEmulatedMediaParams{Media: "print"}
	}
	if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, media); err != nil {
		b.Fatal(err)
	}
	if err := chromedp.Do(b.ctx, chromedp.EmulateViewport(v.width, 900), chromedp.Navigate(b.url+"/"+p.Name)); err != nil {
		b.Fatalf("%s: %v", name, err)
	}
	plots := run(b, chromedp.Evaluate[[]plotBox](plotBoxesScript))
	width := run(b, chromedp.Evaluate[int64](`document.documentElement.scrollWidth`))
	headings := run(b, chromedp.Evaluate[int64](`document.querySelectorAll("h1").length`))
	b.save(name+".png", run(b, chromedp.FullScreenshot(100))) // quality 100 selects PNG
	if width > v.width {
		b.Errorf("%s: the page is %d pixels wide, which exceeds the viewport", name, width)
	}
	if clipped := run(b, chromedp.Evaluate[[]string](clippedTablesScript)); v.width == desktopWidth && len(clipped) > 0 {
		b.Errorf("%s: these tables are cut off: %q", name, clipped)
	}
	if lone := run(b, chromedp.Evaluate[[]string](loneCardsScript)); v.width != phoneWidth && len(lone) > 0 { // a phone has one column
		b.Errorf("%s: these cards stand alone in a row: %q", name, lone)
	}
	if headings != 1 {
		b.Errorf("%s: got %d h1 elements, want 1", name, headings)
	}
	if len(plots) != p.Plots {
		b.Errorf("%s: got %d plots, want %d", name, len(plots), p.Plots)
	}
	for i := range plots {
		b.checkPlot(name, &plots[i], float64(v.width))
	}
}

// run runs an action in the browser and returns its result.
func run[T any](b *browser, a chromedp.Action[T]) T {
	b.Helper()
	result, err := chromedp.Run(b.ctx, a)
	if err != nil {
		b.Fatal(err)
	}
	return result
}

// checkPlot checks that a plot is non-empty and within the page, and that its labels
// neither overflow nor overlap.
func (b *browser) checkPlot(name string, p *plotBox, pageWidth float64) {
	b.Helper()
	empty := p.Box.Right <= p.Box.Left || p.Box.Bottom <= p.Box.Top
	offPage := p.Box.Left < 0 || math.Floor(p.Box.Right) > pageWidth
	if empty || offPage {
		b.Errorf("%s: plot %s is empty or off the page: %+v", name, p.ID, p.Box)
	}
	if p.Marks == 0 || len(p.Labels) == 0 {
		b.Errorf("%s: plot %s has %d bars and %d labels, want at least one of each", name, p.ID, p.Marks, len(p.Labels))
	}
	for i := range p.Labels {
		label := &p.Labels[i]
		if label.Box.overflows(&p.Box) {
			b.Errorf("%s: plot %s: %q at %+v overflows %+v", name, p.ID, label.Text, label.Box, p.Box)
		}
		for j := range p.Now {
			if label.Box.overlaps(&p.Now[j]) {
				b.Errorf("%s: plot %s: the line for the current time crosses %q", name, p.ID, label.Text)
			}
		}
		for j := range i {
			if other := &p.Labels[j]; label.Box.overlaps(&other.Box) {
				b.Errorf("%s: plot %s: %q and %q overlap", name, p.ID, label.Text, other.Text)
			}
		}
	}
}

// headingsScript returns the text of all headings, table captions and table header rows.
// None of these may be the last line of a printed page.
const headingsScript = `[...document.querySelectorAll("h1, h2, caption, thead tr")].map(e => [...e.childNodes].map(n => n.textContent).join(" "))`

// checkPrint checks that no printed page ends with a heading. It requires pdftotext.
func (b *browser) checkPrint(p *Page) {
	b.Helper()
	program := realtest.NeedProgram(b, "poppler-utils", "pdftotext")
	// A4, in inches.
	result, err := chromedp.Call(b.ctx, page.PrintToPDF, page.PrintToPDFParams{PrintBackground: new(true), PaperWidth: 8.27, PaperHeight: 11.69})
	if err != nil {
		b.Fatal(err)
	}
	file := b.save(p.Name+".pdf", result.Data)
	text, err := exec.CommandContext(b.ctx, program, "-layout", file, "-").Output()
	if err != nil {
		b.Fatalf("%s: %v", program, err)
	}
	collapseSpaces := func(line string) string { return strings.Join(strings.Fields(line), " ") }
	isHeading := map[string]bool{}
	for _, h := range run(b, chromedp.Evaluate[[]string](headingsScript)) {
		isHeading[collapseSpaces(h)] = true
	}
	sheets := strings.Split(strings.TrimRight(string(text), "\f"), "\f")
	for i, sheet := range sheets {
		lines := strings.Split(strings.TrimSpace(sheet), "\n")
		if last := collapseSpaces(lines[len(lines)-1]); isHeading[last] {
			b.Errorf("%s: printed page %d of %d ends with the heading %q", p.Name, i+1, len(sheets), last)
		}
	}
}

// save writes a file and returns its path. It uses the directory in SIGNET_SCREENSHOTS if
// that variable is set, and a temporary directory otherwise.
func (b *browser) save(name string, content []byte) string {
	b.Helper()
	dir := os.Getenv("SIGNET_SCREENSHOTS")
	if dir == "" {
		dir = b.TempDir()
	}
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, content, 0o600); err != nil {
		b.Fatal(err)
	}
	return file
}
