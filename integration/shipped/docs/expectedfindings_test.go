package docs_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// TestProceduresAnnounceTheirFindings checks that each procedure under "Findings to expect" names
// its finding or links to that table, so that operators learn of it before the audit fails.
func TestProceduresAnnounceTheirFindings(t *testing.T) {
	t.Parallel()
	table := doctest.Read(t, "docs/audit-reference.md").Section(t, "Findings to expect").Text
	rows := regexp.MustCompile("(?m)^\\|([^|]*)\\| (`\\w+`)").FindAllStringSubmatch(table, -1)
	if len(rows) == 0 {
		t.Fatalf("no procedures in:\n%s", table)
	}

	links := regexp.MustCompile(`\]\(([\w/-]+\.md)#([\w-]+)\)`)

	for _, row := range rows {
		procedure, finding := row[1], row[2]

		for _, link := range links.FindAllStringSubmatch(procedure, -1) {
			file, anchor := link[1], link[2]
			t.Run(anchor, func(t *testing.T) {
				page := doctest.Read(t, "docs/"+file)
				titles := page.Headings()

				i := slices.IndexFunc(titles, func(title string) bool { return anchorOf(title) == anchor })
				if i < 0 {
					t.Fatalf("%s has no heading for #%s", file, anchor)
				}
				if text := page.Section(t, titles[i]).Text; !strings.Contains(text, finding) && !strings.Contains(text, "#findings-to-expect") {
					t.Errorf("%s: %q does not say that it causes %s", file, titles[i], finding)
				}
			})
		}
	}
}

// Vault Agent reads 0 as its default number of retries, so only -1 disables them.
func TestReferenceDisablesAgentRetries(t *testing.T) {
	t.Parallel()
	doctest.Read(t, "docs/audit-reference.md").BlockWith(t, "retry { num_retries = -1 }")
}
