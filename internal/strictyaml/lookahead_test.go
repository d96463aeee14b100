package strictyaml_test

import (
	"runtime"
	"strings"
	"testing"

	"signet/internal/strictyaml"
	"signet/testutil/expect"
)

// manyItems exceeds the limit on lookahead.
var manyItems = strings.Repeat("a,", 60_000)

func TestLookaheadIsLimited(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"list item":        "list:\n- [" + manyItems + "]",
		"nested key":       "sub:\n  key:\n    [" + manyItems + "]",
		"list in a list":   "on: true\nlist: [[" + manyItems + "]]",
		"entry in JSON":    "{\"items\": [\n{\"id\": [" + manyItems + "]}]}",
		"anchor":           "list:\n- &a [" + manyItems + "]",
		"quoted bracket":   "list:\n- [it's, ']', \"\\\"]\", # ]\n  " + manyItems + "]",
		"unclosed mapping": "items:\n- {id: a\n" + strings.Repeat("- {id: b}\n", 30_000),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			line := 2
			if name == "nested key" {
				line = 3
			}
			_, err := read(text)
			checkViolations(t, err, wantViolation{line, "", "more than 50,000 values", "closing bracket"})
		})
	}
}

// This test does not run in parallel, because it counts the allocations of the whole process.
func TestLargeListsNeedNoLookahead(t *testing.T) {
	allocatedFor := func(t *testing.T, text string) uint64 {
		t.Helper()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		doc := strictyaml.Parse([]byte(text))
		runtime.ReadMemStats(&after)

		expect.Equal(t, "items", len(doc.Root().Strings("list")), 60_000)
		checkViolations(t, doc.Err("x"))
		return after.TotalAlloc - before.TotalAlloc
	}
	limit := allocatedFor(t, "list: ["+manyItems+"]") * 5 / 4

	for name, text := range map[string]string{
		"own line":           "list:\n  [\n  " + manyItems + "\n  ]",
		"after comments":     "list: # a: [\r\n# b\r\n [" + manyItems + "]",
		"JSON":               `{"list": [` + manyItems + "]}",
		"own line in JSON":   "---\n{\"list\":\n[" + manyItems + "]}",
		"bracket in a quote": "# - [\nlist: ['[', " + manyItems[2:] + "]",
	} {
		t.Run(name, func(t *testing.T) {
			if got := allocatedFor(t, text); got > limit {
				t.Errorf("allocated %d MiB, want at most %d", got>>20, limit>>20)
			}
		})
	}
}
