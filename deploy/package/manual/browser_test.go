package main

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"signet/testutil"
	"signet/testutil/browsertest"
)

// questions holds everyday questions, each with a pattern for the text of a section that answers
// it. Most patterns name settings and commands, which outlast a page's headings and wording.
var questions = map[string]string{
	"Which health check should the load balancer use?":  `(?is)/readyz.*load balancer|load balancer.*/readyz`,
	"How do I add a new service?":                       `signet client add`,
	"Why is my token rejected?":                         `signet token check`,
	"How do I rotate a client secret?":                  `signet client secret`,
	"What does reconciliation's exit code 1 mean?":      `(?s)\b1\s+not_proven`,
	"How do I erase a user?":                            `(?is)\beras.*sessions revoke --subject`,
	"Which outbound connections must I allow?":          `(?i)outbound.*Vault.*Redis`,
	"How do I change one client's token lifetime?":      `(?s)tokens\.ttl.*\sttl\b|--ttl`,
	"Vault is sealed; what now?":                        `(?i)\bunseal\b.*Vault`,
	"How do I give the chart Vault's CA?":               `(?s)(/etc/signet/secrets/NAME|ConfigMap).*ca_cert`,
	"How do I check DPoP in nginx?":                     `nginx-dpop\.conf`,
	"Can I run without Redis?":                          `(?i)Redis.*cannot run without|(requires|needs) Redis|Redis is required`,
	"Why does a client receive 429?":                    `(?s)429.*(per_minute|rate_limited)|per_minute.*429`,
	"How do I add a tenant claim to a service's token?": `own_claims`,
}

// rankingPage shows the rules of the ranking, whatever the manual says.
const rankingPage = `# Fruit

## Apples
Apples are stored in a cellar, next to the pears. A cellar is cool.

## Pears
They ripen late, and max_age limits them.

## Rotation of crops
The alert OrchardBarren fires after a year.

## Plums
Blue ones are sour.

Small ones are sweet. Remove them, or roll them back.

## Cherries
Red ones are sour.

Blue ones are sweet. See [stone fruit](#plums).

## Figs
Need [water](#dates) and sun.

## Limes
Need water and sun.

## Dates
The login is at the gate.
`

// A tab is the browser's only tab.
type tab struct {
	ctx context.Context //nolint:containedctx // chromedp stores the browser in the context
}

func (b tab) open(t *testing.T, manual []byte, width int64, fragment string) {
	t.Helper()
	address := url.URL{Scheme: "file", Path: testutil.TempFile(t, "manual.html", string(manual)), Fragment: fragment}
	if err := chromedp.Do(b.ctx, chromedp.EmulateViewport(width, 800), chromedp.Navigate(address.String())); err != nil {
		t.Fatal(err)
	}
}

// openTree renders a manual from [treeWith], and opens its page.
func (b tab) openTree(t *testing.T, tree fstest.MapFS) {
	t.Helper()
	manual, err := render(tree, "1.2.3", "")
	if err != nil {
		t.Fatal(err)
	}
	b.open(t, manual, 1280, "docs/tutorial.md")
}

// evaluate returns the strings that script yields.
func (b tab) evaluate(t *testing.T, script string) []string {
	t.Helper()
	values, err := chromedp.Run(b.ctx, chromedp.Evaluate[[]string](script))
	if err != nil {
		t.Fatal(err)
	}
	return values
}

// search types text into the search box. It returns the first three results, each as its
// section's ID on one line, followed by the section's text.
func (b tab) search(t *testing.T, text string) []string {
	t.Helper()
	return b.evaluate(t, fmt.Sprintf(`{
		const box = document.querySelector("input");
		box.value = %q;
		box.dispatchEvent(new Event("input"));
		[...document.querySelectorAll("#results a")].slice(0, 3).map(link => {
			let element = document.getElementById(link.hash.slice(1)), text = element.id;
			while ((element = element.nextElementSibling) && !element.matches("h2, h3, h4")) text += "\n" + element.textContent;
			return text;
		});
	}`, text))
}

// visible returns the IDs of the displayed elements that match selector.
func (b tab) visible(t *testing.T, selector string) string {
	t.Helper()
	return strings.Join(b.evaluate(t, fmt.Sprintf(`[...document.querySelectorAll(%q)].filter(e => e.checkVisibility()).map(e => e.id)`, selector)), " ")
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

func TestBrowser(t *testing.T) {
	t.Parallel()
	manual := renderManual(t)
	fruit, err := render(treeWith(rankingPage), "1.2.3", "")
	if err != nil {
		t.Fatal(err)
	}
	b := tab{browsertest.Start(t)}

	t.Run("ranking", func(t *testing.T) {
		b.open(t, fruit, 1280, "")
		for name, c := range map[string]struct{ query, want string }{
			"a heading counts most":   {"pears", "pears"},
			"a question":              {"Where do I keep my APPLES?", "apples"},
			"word endings":            {"rotating a crop", "rotation-of-crops"},
			"an unfinished word":      {"cell", "apples"},
			"an unfinished ending":    {"rotatio", "rotation-of-crops"},
			"an identifier":           {"max_age", "pears"},
			"a part of an identifier": {"barren", "rotation-of-crops"},
			"words in one passage":    {"blue sweet", "cherries"},
			"the text of a link":      {"stone", "plums"},
			"a synonym":               {"delete", "plums"},
			"a verb in two parts":     {"rollback", "plums"},
			"signing in":              {"sign a user in", "dates"},
			"signing something":       {"sign tokens in", ""},
			"a cross-reference":       {"sun and water", "limes"},
			"no match":                {"<img src=x> quince", ""},
		} {
			t.Run(name, func(t *testing.T) {
				got := strings.TrimPrefix(firstLine(strings.Join(b.search(t, c.query), "\n")), "docs/tutorial.md:")
				if got != c.want {
					t.Errorf("%s: got %q first, want %q", c.query, got, c.want)
				}
			})
		}
	})

	t.Run("task pages come first", func(t *testing.T) {
		tree := treeWith("# Fruit\n\n## Storage\nA cellar, a cellar, a shed. Before 1.2.3, and from 1.2.3 on.\n")
		for _, rival := range []string{"CHANGELOG.md", "CONTRIBUTING.md", "docs/contributing/code.md", "docs/reference/api.md"} {
			// Each rival is shorter than the task page, and so matches better.
			tree[rival] = &fstest.MapFile{Data: []byte("# Notes\n\n## From 1.2.3\nA cellar, a cellar, in cool and damp houses.\n")}
		}
		b.openTree(t, tree)
		if got := b.search(t, "cellar"); len(got) < 3 || firstLine(got[0]) != "docs/tutorial.md:storage" || firstLine(got[1]) != "docs/reference/api.md:from-123" {
			t.Errorf("got %q, want the task page, the reference, and then the others", got)
		}
		if got := b.search(t, "1.2.3"); len(got) < 3 || strings.Contains(strings.Join(got, ""), "docs/tutorial.md") {
			t.Errorf("got %q, want the sections that the query names", got)
		}
	})

	t.Run("special cases follow task pages", func(t *testing.T) {
		tree := treeWith("# Fruit\n\n## Storage\nA cellar, in cool and damp stone houses.\n")
		for _, rival := range []string{"docs/operate/alerts.md", "docs/integrate/dpop.md"} {
			tree[rival] = &fstest.MapFile{Data: []byte("# Notes\n\n## Jars\nA cellar, in cool and damp houses.\n")}
		}
		b.openTree(t, tree)
		if got := b.search(t, "cellar"); len(got) < 3 || firstLine(got[0]) != "docs/tutorial.md:storage" {
			t.Errorf("got %q, want the task page, and then the runbook and the guide", got)
		}
	})

	t.Run("copy buttons", func(t *testing.T) {
		b.openTree(t, treeWith("# Fruit\n```sh\npick  '<a>'\n\tpeel\n```\n```console\n$ pick \\\n  --all\n3 apples\n$ peel\n```\n"))
		got := b.evaluate(t, `{
			const copied = [];
			navigator.clipboard.writeText = text => copied.push(text);
			for (const button of document.querySelectorAll(".copy")) button.click();
			copied;
		}`)
		if want := []string{"pick  '<a>'\n\tpeel", "pick \\\n  --all\npeel"}; !slices.Equal(got, want) {
			t.Errorf("copied %q, want %q", got, want)
		}
		got = b.evaluate(t, `{
			Object.defineProperty(navigator, "clipboard", {value: undefined});
			document.querySelector(".copy").click();
			[getSelection().toString().trim()];
		}`)
		if want := []string{"pick  '<a>'\n\tpeel"}; !slices.Equal(got, want) {
			t.Errorf("without a clipboard: selected %q, want %q", got, want)
		}
	})

	t.Run("no command is cut off", func(t *testing.T) {
		b.openTree(t, treeWith("# Fruit\n```sh\npick "+strings.Repeat("a", 500)+"\n```\n"))
		cut := b.evaluate(t, `[...document.querySelectorAll("html, pre, code")].filter(e => e.scrollWidth > e.clientWidth).map(e => e.tagName)`)
		if len(cut) > 0 {
			t.Errorf("the command overflows %s", cut)
		}
	})

	t.Run("everyday questions", func(t *testing.T) {
		b.open(t, manual, 1280, "")
		missed := 0
		for question, answer := range questions {
			results := b.search(t, question)
			rank := slices.IndexFunc(results, regexp.MustCompile(answer).MatchString) + 1
			if rank == 0 {
				missed++
			}
			for i := range results {
				results[i] = firstLine(results[i])
			}
			t.Logf("%s: rank %d in %s", question, rank, results)
		}
		if missed > 2 {
			t.Errorf("%d of %d questions have no answer among their first three results, want at most 2", missed, len(questions))
		}
	})

	t.Run("Enter opens the first result", func(t *testing.T) {
		b.open(t, fruit, 390, "")
		b.search(t, "cellar")
		b.evaluate(t, `document.querySelector("form").requestSubmit(), []`)
		if got, want := b.visible(t, "article, #results"), "docs/tutorial.md"; got != want {
			t.Errorf("got %q, want only %s", got, want)
		}
	})

	t.Run("every page fits a phone", func(t *testing.T) {
		b.open(t, manual, 390, "")
		wide := b.evaluate(t, `[...document.querySelectorAll("article:not(.file)")].map(page => page.id).filter(id => {
			location.replace("#" + id);
			return !document.getElementById(id).checkVisibility() || document.documentElement.scrollWidth > innerWidth;
		})`)
		if len(wide) > 0 {
			t.Errorf("these pages are hidden or too wide: %s", wide)
		}
	})

	t.Run("without scripts", func(t *testing.T) {
		if _, err := chromedp.Call(b.ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true}); err != nil {
			t.Fatal(err)
		}
		for fragment, want := range map[string]string{"": "README.md", index: index, "docs/tutorial.md:plums": "docs/tutorial.md"} {
			b.open(t, fruit, 1280, fragment)
			if got := b.visible(t, "#pages, form, article"); got != "pages "+want {
				t.Errorf("#%s shows %q, want the sidebar and %s", fragment, got, want)
			}
		}
	})
}
