package clients_test

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/expect"
)

func TestErrorStopsOnlyTheUsersOfSharedMapping(t *testing.T) {
	t.Parallel()
	const valid = `clients:
- assertions:
  - &id001
    issuer: ci
    subject: job
  id: a
- assertions:
  - *id001
  id: b
- id: c
  scopes: [read]
`
	edit := func(old, text string) string { return strings.Replace(valid, old, text, 1) }
	const notYAML = "- {id: d\n"
	for name, c := range map[string]struct{ text, want string }{
		"error in the mapping":         {edit("subject:", "subjcet:"), "c"},
		"anchor deleted":               {edit("- &id001\n    ", "- "), "a c"},
		"error beside the alias":       {edit("id: b\n", "id: b\n  ttl: 1\n"), "a c"},
		"error elsewhere":              {edit("[read]", "read"), "a b"},
		"invalid YAML":                 {valid + notYAML, "a b c"},
		"mapping edited, invalid YAML": {edit("job", "other") + notYAML, "c"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := newDir(t, files{"a.yaml": valid, "issuers.yaml": ciIssuer})
			f := newFixture(t, dir)
			expect.Equal(t, "active clients before the edit", strings.Join(f.IDs(), " "), "a b c")

			testutil.WriteFile(t, filepath.Join(dir, "a.yaml"), c.text)
			if f.Reload() == nil {
				t.Fatal("file was accepted")
			}

			expect.Equal(t, "active clients", strings.Join(f.IDs(), " "), c.want)
		})
	}
}
