package docs_test

import (
	"regexp"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// TestManualNamesCurrentVersion checks the names of images and packages in the manual's commands.
func TestManualNamesCurrentVersion(t *testing.T) {
	t.Parallel()
	want := strings.TrimSpace(doctest.Read(t, "VERSION").Text)
	pages := append(manualPages(t), "docs/examples/kubernetes/sidecar.yaml")
	artifact := regexp.MustCompile(`signet(?:-dev)?[:_-](\d+\.\d+\.\d+)`)
	for _, page := range pages {
		for _, match := range artifact.FindAllStringSubmatch(doctest.Read(t, page).Text, -1) {
			if match[1] != want {
				t.Errorf("%s has %s, want version %s", page, match[0], want)
			}
		}
	}
}
