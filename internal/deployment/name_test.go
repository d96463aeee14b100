package deployment_test

import (
	"strings"
	"testing"

	"signet/internal/deployment"
	"signet/internal/transitname"
)

// TestValid checks which names are accepted, and that the transit key names derived from a
// valid name are also valid.
func TestValid(t *testing.T) {
	t.Parallel()
	const maxLen = 64
	for _, name := range []deployment.Name{
		deployment.Default, "shop", "a", "0", "team_a-2", deployment.Name(strings.Repeat("a", maxLen)),
	} {
		if !name.Valid() {
			t.Errorf("%q is not valid", name)
		}
		for _, key := range []string{name.MACKey(), name.Ring("ES256")} {
			if !transitname.ValidKey(key) {
				t.Errorf("%q: %q is not a valid transit key name", name, key)
			}
		}
	}
	for _, name := range []deployment.Name{
		"", "Shop", "a-", "-a", "a:b", "a.b", "a/b", "a b", "a*", "{a}", "a\n", "ä", deployment.Name(strings.Repeat("a", maxLen+1)),
	} {
		if name.Valid() {
			t.Errorf("%q is valid, want invalid", name)
		}
	}
}
