package docs_test

import (
	"strings"
	"testing"

	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// TestPrintedProgramsEqualTheirFiles checks the programs that the guides print. The tests in
// integration/interop run the files, so a printed copy is tested only while it equals its file.
func TestPrintedProgramsEqualTheirFiles(t *testing.T) {
	t.Parallel()
	for page, files := range map[string][]string{ // in the order of each page
		"verifying.md":      {"verify/keyfunc.go", "verify/verifier.py", "verify/jose.mjs"},
		"getting-tokens.md": {"request/client.go", "request/client.py", "request/client.mjs"},
		"gateways.md":       {"gateways/Caddyfile"},
	} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			blocks := doctest.Read(t, "docs/integrate/"+page).Blocks("go", "python", "js", "caddyfile")
			if len(blocks) != len(files) {
				t.Fatalf("the page prints %d programs, want %q", len(blocks), files)
			}

			for i, name := range files {
				file := doctest.Read(t, "docs/examples/"+name)
				want := strings.TrimPrefix(file.Text, "//go:build ignore\n\n")
				expect.Equal(t, "the copy of "+file.Name, strings.Split(blocks[i], "\n"), strings.Split(want, "\n"))
			}
		})
	}
}
