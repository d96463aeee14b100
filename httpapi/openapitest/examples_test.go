package openapitest_test

import (
	"regexp"
	"strings"
	"testing"

	"signet/httpapi/openapitest"
	"signet/testutil/doctest"
)

// Every error code listed in docs/reference/api.md must have an example in docs/openapi.yaml.
func TestEveryCodeHasAnExample(t *testing.T) {
	t.Parallel()
	doc, err := openapitest.Spec()
	if err != nil {
		t.Fatal(err)
	}
	examples, err := openapitest.Examples(doc)
	if err != nil {
		t.Fatal(err)
	}
	hasExample := map[string]bool{}
	for _, ex := range examples {
		// The name of an error example ends with the error code.
		hasExample[ex.Name[strings.LastIndex(ex.Name, " ")+1:]] = true
	}
	table := doctest.Read(t, "docs/reference/api.md").Section(t, "Errors").Text

	codes := 0
	for _, row := range regexp.MustCompile("(?m)^\\|( `[a-z_]+`,?)+ \\|").FindAllString(table, -1) {
		for _, code := range regexp.MustCompile("[a-z_]+").FindAllString(row, -1) {
			codes++
			if !hasExample[code] {
				t.Errorf("docs/openapi.yaml has no example of %s", code)
			}
		}
	}

	if codes == 0 {
		t.Error("found no error codes in docs/reference/api.md")
	}
}
