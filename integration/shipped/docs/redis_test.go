package docs_test

import (
	"strings"
	"testing"

	"signet/testutil/doctest"
)

// TestRedisLimitsAreDocumented keeps the warnings that a user needs in order to choose a Redis,
// because the limits otherwise show only in a failure.
func TestRedisLimitsAreDocumented(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ page, section, want string }{
		{"redis-reference.md", "Limits of restoring revocations", "only one shard"},
		{"redis-reference.md", "Managed services and proxies", "`WAIT`"},
		{"redis-reference.md", "Failover", "token exchange"},
		{"how-it-works.md", "Failure modes", "Token exchange"},
	} {
		t.Run(c.section, func(t *testing.T) {
			t.Parallel()
			if section := doctest.Read(t, "docs/"+c.page).Section(t, c.section); !strings.Contains(section.Text, c.want) {
				t.Errorf("%s does not mention %s", section.Name, c.want)
			}
		})
	}
}
