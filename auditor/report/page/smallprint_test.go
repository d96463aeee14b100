package page_test

import (
	"context"
	"html"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"signet/auditor/reconcile"
	"signet/auditor/report"
	"signet/testutil"
	"signet/testutil/browsertest"
	"signet/testutil/realtest"
)

// The verdict and all answers fit on one screen and on one sheet, even for a month with an
// incident, incomplete evidence, and more keys and clients than the answers can name.
func TestLongFirstPageFits(t *testing.T) {
	realtest.Long(t)
	pdftotext := realtest.NeedProgram(t, "poppler-utils", "pdftotext")
	r := monthHistory(t).Report()
	r.Comparison = reportWithFindings(t).Comparison
	r.Comparison.To = r.To.Add(day)
	r.Comparison.Hashed = true
	r.Days = &report.Days{Clean: 20, Accepted: 4, Open: 7, Misuse: 2}
	r.Comparison.Findings[reconcile.NotEvaluated] = 1
	r.Access.Clients, r.Access.Unnamed = map[string][]string{"added": strings.Fields(strings.Repeat("billing-export ", 50)), "removed": {"legacy"}}, 2
	for version := range 30 {
		r.Keys.Revoked = append(r.Keys.Revoked, report.RevokedKey{Ring: rings[0], Version: version, Time: startTime, StatedReason: "INC-1042"})
		r.Summary.RevokedKeys++
	}
	ctx := browsertest.Start(t)
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(1280, 900), chromedp.Navigate("file://"+testutil.TempFile(t, "report.html", render(t, r)))); err != nil {
		t.Fatal(err)
	}

	bottom, err := chromedp.Run(ctx, chromedp.Evaluate[float64](`document.querySelector(".answers").getBoundingClientRect().bottom`))
	if err != nil || bottom > 900 {
		t.Errorf("the answers end at %.0f pixels (error %v), want at most 900", bottom, err)
	}
	checkSmallPrint(ctx, t)

	for paper, size := range map[string][2]float64{"A4": {8.27, 11.69}, "Letter": {8.5, 11}} {
		t.Run(paper, func(t *testing.T) {
			pdf, err := chromedp.Call(ctx, page.PrintToPDF, page.PrintToPDFParams{PaperWidth: size[0], PaperHeight: size[1]})
			if err != nil {
				t.Fatal(err)
			}
			sheet, err := exec.CommandContext(ctx, pdftotext, "-l", "1", testutil.TempFile(t, "report.pdf", pdf.Data), "-").Output()
			if err != nil {
				t.Fatal(err)
			}

			text := string(sheet)
			if !strings.Contains(text, "Reuse suggests") {
				t.Errorf("the first sheet lacks the last answer:\n%s", text)
			}
			if strings.Contains(text, "A finding is") {
				t.Errorf("a section begins on the first sheet:\n%s", text)
			}
		})
	}

	if _, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Media: "print"}); err != nil {
		t.Fatal(err)
	}
	const a4Width = 718 // in pixels, between the default margins

	for _, r := range []*report.Report{r, hostileReport(strings.Repeat("BILLING-EXPORT-", 4)), wordyReport()} {
		if err := chromedp.Do(ctx, chromedp.EmulateViewport(a4Width, 900), chromedp.Navigate("file://"+testutil.TempFile(t, "report.html", render(t, r)))); err != nil {
			t.Fatal(err)
		}
		checkSmallPrint(ctx, t)
	}
}

func checkSmallPrint(ctx context.Context, t *testing.T) {
	t.Helper()
	long, err := chromedp.Run(ctx, chromedp.Evaluate[[]string](`[...document.querySelectorAll(".answers dd:has(.value)")]
		.filter(dd => dd.offsetHeight - dd.firstChild.offsetHeight > 3.5 * parseFloat(getComputedStyle(dd).lineHeight))
		.map(dd => dd.textContent)`))
	if err != nil || len(long) > 0 {
		t.Errorf("got more than three lines of small print under %q (error %v)", long, err)
	}
}

// wordyReport has more to say about the signatures than fits, in sentences that fill the room.
func wordyReport() *report.Report {
	r := cleanReport()
	r.Comparison.SilentAncestors = []string{`the namespace "europe; west/"`}
	return r
}

func TestSmallPrintContinuesInSection(t *testing.T) {
	r := wordyReport()
	answers(t, r)[signatures].want(t, "good", `"europe; west/" in this period. The section says more.`)
	_, section, _ := strings.Cut(html.UnescapeString(string(render(t, r))), `<h2 id="findings">`)
	if section, _, _ = strings.Cut(section, "</section>"); !strings.Contains(section, "in this period. If entries were left out") {
		t.Errorf("got the section %s, want all caveats", section)
	}
}
