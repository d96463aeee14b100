package page_test

import (
	"testing"

	"signet/testutil/doctest"
)

func TestAccessAnswerPointsToManual(t *testing.T) {
	const title = "List changes to access"
	doctest.Read(t, "docs/audit.md").Section(t, title)
	r := cleanReport()
	r.Access.Unnamed = 1
	answers(t, r)[access].want(t, "", "“"+title+"”")
}
