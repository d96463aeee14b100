package strictyaml_test

import (
	"testing"

	"signet/internal/strictyaml"
	"signet/testutil/expect"
)

func TestCachedDocumentsAreIndependent(t *testing.T) {
	t.Parallel()
	cache, text := strictyaml.Cache{}, []byte("a: ''\n")
	first := cache.Parse(text)
	first.Root().IgnoreEmpty("a")
	first.Root().Reject("a", "problem", "remedy")

	second := cache.Parse(text)
	expect.Equal(t, "Has(a)", second.Root().Has("a"), true)
	expect.Equal(t, "violations", len(second.Violations()), 0)
	expect.Equal(t, "trees", len(cache), 1)
}
