package docs_test

import (
	"regexp"
	"testing"

	"signet/testutil/doctest"
)

// A section must start with at most one short paragraph, and then a code block of up to 12 lines.
// Only languages that tests load or run count: see integration/manual/references_test.go, and for
// the YAML of configuration.md, packages config and clients.
func TestReferenceSectionsOpenWithExample(t *testing.T) {
	t.Parallel()
	for name, languages := range map[string]string{
		"configuration.md":     "sh|yaml",
		"clients-reference.md": "sh|yaml",
		"api.md":               "sh",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			page := doctest.Read(t, "docs/"+name)
			if len(page.Topics()) == 0 {
				t.Fatal("found no sections")
			}
			opening := regexp.MustCompile("^\n\n([^#|\n].{0,200}\n\n)?```(" + languages + ")\n(.+\n){1,12}```\n")
			for _, title := range page.Topics() {
				if !opening.MatchString(page.Section(t, title).Text) {
					t.Errorf("%q does not open with a short example in %s", title, languages)
				}
			}
		})
	}
}
